{{/* The container of the server and the worker. */}}
{{- define "epoxy.epoxyContainer" -}}
name: epoxy
{{ include "epoxy.container" . }}
{{- if .Values.restoreMode }}
{{- /* A restore needs a store on which no server has started. */}}
command: [sh, -c, "trap 'exit 0' TERM; while true; do sleep 1; done"]
{{- else }}
args: [start]
{{- /* /healthz does not depend on the store or on other datacenters, so their failure restarts nothing. */}}
startupProbe:
  httpGet: { path: /healthz, port: api, scheme: HTTPS }
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 300
livenessProbe:
  httpGet: { path: /healthz, port: api, scheme: HTTPS }
  periodSeconds: 10
  timeoutSeconds: 10
  failureThreshold: 6
{{- /* A datacenter that has not joined is Ready, or `helm install --wait` would wait for the other releases. It responds with 503. */}}
{{- /* So is one with a full store: equal stores fill together, and no region would have an endpoint for reads and lease renewals. */}}
{{- /* An edge region is Ready while it serves reads. */}}
readinessProbe:
  httpGet: { path: "/readyz?exclude=joining&tolerate=storeFull{{ if include "epoxy.isEdge" . }}&for=reads{{ end }}", port: api, scheme: HTTPS }
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 3
{{- end }}
ports:
  - { name: api, containerPort: 7110 }
  - { name: peer, containerPort: 7111 }
  - { name: worker, containerPort: 7119 }
env:
  {{- /* Server-side apply refuses a name that occurs twice, and a server refuses a secret that differs from its file. */}}
  {{- $replaced := dict }}
  {{- range .Values.extraEnv }}
  {{- $_ := set $replaced .name true }}
  {{- $_ := set $replaced (printf "%s_FILE" .name) true }}
  {{- end }}
  {{- range include "epoxy.settings" . | fromYamlArray }}
  {{- if not (hasKey $replaced .name) }}
  - {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- range .Values.extraEnv }}
  {{- if eq .name "EPOXY_BOOTSTRAP" }}
  {{- fail "extraEnv has EPOXY_BOOTSTRAP, with which an emptied volume would start a second cluster: remove it, the init Job forms the cluster" }}
  {{- end }}
  {{- if and (eq .name "EPOXY_CONFIG") $.Values.identities }}
  {{- fail "extraEnv has EPOXY_CONFIG, which would replace the config file with `identities`: move the identities into the `tokens` of your own file" }}
  {{- end }}
  - {{ toJson . }}
  {{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
volumeMounts:
  {{- include "epoxy.mounts" . | nindent 2 }}
  {{- if .Values.identities }}
  - { name: identities, mountPath: /etc/epoxy/identities, readOnly: true }
  {{- end }}
  {{- if and .Values.restoreMode .Values.backup.existingClaim }}
  - { name: backup, mountPath: /backup, readOnly: true }
  {{- end }}
{{- end }}

{{/* Neither `bootstrap` nor `replicas` is set, so a pod on an empty volume only waits. */}}
{{- define "epoxy.settings" -}}
{{- $self := include "epoxy.self" . | fromJson -}}
{{- /* `helm upgrade --reuse-values` leaves out the defaults that an older chart lacked. */ -}}
{{- $host := ternary "[::]" "0.0.0.0" (eq (.Values.listenAddress | default "") "::") -}}
- { name: EPOXY_NAME, value: {{ quote $self.name }} }
- { name: EPOXY_CLUSTER, value: {{ quote .Values.cluster }} }
- { name: EPOXY_API_URL, value: {{ quote $self.apiUrl }} }
- { name: EPOXY_PEER_URL, value: {{ quote $self.peerUrl }} }
- { name: EPOXY_API_LISTEN, value: "{{ $host }}:7110" }
- { name: EPOXY_PEER_LISTEN, value: "{{ $host }}:7111" }
- { name: EPOXY_METRICS_LISTEN, value: "{{ $host }}:7119" }
- { name: EPOXY_LOG_LEVEL, value: {{ .Values.logLevel }} }
{{- if .Values.auditLog }}
- { name: EPOXY_AUDIT_LOG, value: stdout }
{{- end }}
- { name: EPOXY_SHUTDOWN_DELAY_MS, value: {{ mul .Values.shutdownDelaySeconds 1000 | quote }} }
- { name: EPOXY_TEMPORAL, value: {{ .Values.temporal.address | default "127.0.0.1:7233" | quote }} }
- { name: EPOXY_TEMPORAL_NAMESPACE, value: {{ quote .Values.temporal.namespace }} }
{{- if eq .Values.store "valkey" }}
- { name: EPOXY_STORE, value: "redis://epoxy@127.0.0.1:6379" }
- { name: EPOXY_STORE_PASSWORD_FILE, value: /etc/epoxy/secret/store-password }
{{- else }}
- { name: EPOXY_STORE_FILE, value: /etc/epoxy/secret/store-url }
{{- end }}
- { name: EPOXY_PEER_SECRET_FILE, value: /etc/epoxy/secret/peer-secret }
- { name: EPOXY_ADMIN_TOKEN_FILE, value: /etc/epoxy/secret/admin-token }
- { name: EPOXY_WRITE_TOKEN_FILE, value: /etc/epoxy/secret/write-token }
- { name: EPOXY_READ_TOKEN_FILE, value: /etc/epoxy/secret/read-token }
{{- if and .Values.serviceMonitor.enabled .Values.serviceMonitor.metricsToken }}
{{- /* A variable, because an older Secret lacks the key, and a missing file would keep the server from starting. */}}
- name: EPOXY_METRICS_TOKEN
  valueFrom: { secretKeyRef: { name: {{ quote .Values.existingSecret }}, key: metrics-token, optional: true } }
{{- end }}
{{- if .Values.identities }}
- { name: EPOXY_CONFIG, value: /etc/epoxy/identities/epoxy.json }
{{- end }}
- { name: EPOXY_PEER_TLS_CERT, value: /etc/epoxy/secret/tls.crt }
- { name: EPOXY_PEER_TLS_KEY, value: /etc/epoxy/secret/tls.key }
- { name: EPOXY_PEER_TLS_CA, value: /etc/epoxy/secret/ca.crt }
- { name: EPOXY_API_TLS_CERT, value: /etc/epoxy/secret/tls.crt }
- { name: EPOXY_API_TLS_KEY, value: /etc/epoxy/secret/tls.key }
{{- if .Values.requireClientCertificates }}
- { name: EPOXY_API_TLS_CA, value: /etc/epoxy/secret/ca.crt }
{{- end }}
{{- /* For `kubectl exec … epoxy`. */}}
- { name: EPOXY_API, value: "https://127.0.0.1:7110" }
{{ include "epoxy.clientEnv" . }}
{{- end }}
