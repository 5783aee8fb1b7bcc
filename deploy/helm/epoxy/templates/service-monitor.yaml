{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "epoxy.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- merge (dict) .Values.serviceMonitor.labels (include "epoxy.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "epoxy.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    {{- range $role := list "server" "worker" }}
    - port: {{ $role }}
      {{- include "epoxy.scrape" $ | nindent 6 }}
      # The alert rules and the dashboard select by these labels. A pod's address would change at every restart.
      relabelings:
        - { action: replace, targetLabel: job, replacement: epoxy }
        - { action: replace, targetLabel: instance, replacement: {{ printf "%s/%s/%s" $.Values.cluster $.Values.name $role | quote }} }
    {{- end }}
{{- end }}
