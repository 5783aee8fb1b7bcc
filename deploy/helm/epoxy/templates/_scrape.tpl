{{/* The fields that all endpoints of the ServiceMonitors share. */}}
{{- define "epoxy.scrape" -}}
{{- $secret := quote .Values.existingSecret -}}
scheme: https
interval: {{ $.Values.serviceMonitor.interval }}
authorization:
  credentials: { name: {{ $secret }}, key: {{ ternary "metrics-token" ($.Values.serviceMonitor.tokenKey | default "read-token") ($.Values.serviceMonitor.metricsToken | default false) | quote }} }
tlsConfig:
  # Prometheus connects to the pod's address, which is not in the certificate.
  serverName: {{ (urlParse (include "epoxy.self" $ | fromJson).apiUrl).hostname | quote }}
  ca: { secret: { name: {{ $secret }}, key: ca.crt } }
  {{- if $.Values.requireClientCertificates }}
  cert: { secret: { name: {{ $secret }}, key: tls.crt } }
  keySecret: { name: {{ $secret }}, key: tls.key }
  {{- end }}
{{- end }}
