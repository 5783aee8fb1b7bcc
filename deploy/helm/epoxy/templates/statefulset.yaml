{{- $hasValkey := eq .Values.store "valkey" -}}
{{- $hasTemporal := not .Values.temporal.address -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "epoxy.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
spec:
  # A datacenter has one store. A second pod would bring a second one under the same name.
  replicas: 1
  serviceName: {{ include "epoxy.fullname" . }}-headless
  # With OrderedReady, an upgrade could not replace a pod that is not Ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "epoxy.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "epoxy.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: epoxy
        {{- if $hasValkey }}
        checksum/valkey: {{ include "epoxy.valkeyFiles" . | sha256sum | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "epoxy.podDefaults" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 30 }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- if $hasValkey }}
      initContainers:
        - {{ include "epoxy.valkeyContainer" . | indent 10 | trim }}
      {{- end }}
      containers:
        - {{ include "epoxy.epoxyContainer" . | indent 10 | trim }}
        {{- if $hasTemporal }}
        - {{ include "epoxy.temporalContainer" . | indent 10 | trim }}
        {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: secret
          secret:
            secretName: {{ quote .Values.existingSecret }}
            defaultMode: 288 # 0440
        {{- if .Values.identities }}
        - { name: identities, configMap: { name: {{ include "epoxy.fullname" . }}-identities } }
        {{- end }}
        {{- if $hasValkey }}
        {{- include "epoxy.valkeyVolumes" . | nindent 8 }}
        {{- end }}
        {{- if $hasTemporal }}
        - { name: temporal-tmp, emptyDir: {} }
        {{- end }}
        {{- if and .Values.restoreMode .Values.backup.existingClaim }}
        - { name: backup, persistentVolumeClaim: { claimName: {{ quote .Values.backup.existingClaim }} } }
        {{- end }}
  {{- if or $hasValkey $hasTemporal }}
  volumeClaimTemplates:
    {{- if $hasValkey }}
    - {{ include "epoxy.claim" (dict "root" . "name" "data" "storage" .Values.valkey.storage) | indent 6 | trim }}
    {{- end }}
    {{- if $hasTemporal }}
    - {{ include "epoxy.claim" (dict "root" . "name" "temporal" "storage" .Values.temporal.storage) | indent 6 | trim }}
    {{- end }}
  {{- end }}
