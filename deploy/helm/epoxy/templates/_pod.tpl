{{/* The fields that all pods share. With epoxy.containerSecurity, they meet the Pod Security Standard "restricted". */}}
{{- define "epoxy.podDefaults" -}}
automountServiceAccountToken: false
{{- /* Service links would add variables such as EPOXY_PORT, which look like settings. */}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
  fsGroupChangePolicy: OnRootMismatch
  {{- with .Values.podSecurityContext }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "hostAliases" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "epoxy.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The fields that all containers of Epoxy's image share. */}}
{{- define "epoxy.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "epoxy.containerSecurity" . }}
{{- end }}

{{/* No subPath, because the kubelet does not update such a mount when the Secret changes. */}}
{{- define "epoxy.mounts" -}}
- { name: secret, mountPath: /etc/epoxy/secret, readOnly: true }
- { name: tmp, mountPath: /tmp }
{{- end }}

{{/* The credentials of the `epoxy` commands that are clients of the API. */}}
{{- define "epoxy.clientEnv" -}}
- { name: EPOXY_TOKEN_FILE, value: /etc/epoxy/secret/admin-token }
{{ include "epoxy.clientTlsEnv" . }}
{{- end }}

{{- define "epoxy.clientTlsEnv" -}}
- { name: EPOXY_CA_FILE, value: /etc/epoxy/secret/ca.crt }
{{- if .Values.requireClientCertificates }}
- { name: EPOXY_CERT_FILE, value: /etc/epoxy/secret/tls.crt }
- { name: EPOXY_KEY_FILE, value: /etc/epoxy/secret/tls.key }
{{- end }}
{{- end }}

{{/*
The metadata and spec of a pod that runs one command against this datacenter's API. It gets only a client's part of the Secret.
Takes a dict: root, component, restartPolicy, command, and optionally claim, which is mounted at /backup.
*/}}
{{- define "epoxy.clientPod" -}}
{{- $values := .root.Values -}}
metadata:
  labels:
    {{- include "epoxy.releaseLabels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
spec:
  restartPolicy: {{ .restartPolicy }}
  {{- include "epoxy.podDefaults" .root | nindent 2 }}
  containers:
    - name: {{ .component }}
      {{- include "epoxy.container" .root | nindent 6 }}
      command: {{- toYaml .command | nindent 8 }}
      env:
        - { name: EPOXY_API, value: {{ (include "epoxy.self" .root | fromJson).apiUrl | quote }} }
        {{- include "epoxy.clientEnv" .root | nindent 8 }}
      resources: {{- toYaml $values.jobResources | nindent 8 }}
      volumeMounts:
        {{- include "epoxy.mounts" .root | nindent 8 }}
        {{- if .claim }}
        - { name: backup, mountPath: /backup }
        {{- end }}
  volumes:
    - { name: tmp, emptyDir: {} }
    - name: secret
      secret:
        secretName: {{ $values.existingSecret | quote }}
        defaultMode: 288 # 0440
        items:
          - { key: admin-token, path: admin-token }
          - { key: ca.crt, path: ca.crt }
          {{- if $values.requireClientCertificates }}
          - { key: tls.crt, path: tls.crt }
          - { key: tls.key, path: tls.key }
          {{- end }}
    {{- with .claim }}
    - { name: backup, persistentVolumeClaim: { claimName: {{ quote . }} } }
    {{- end }}
{{- end }}
