{{- /* `helm upgrade --reuse-values` leaves out the defaults that an older chart lacked, so this file repeats them. */ -}}
{{- $gateway := .Values.consulGateway | default dict -}}
{{- /* A gateway must restart after a restore, so none runs in restore mode. */ -}}
{{- if and $gateway.enabled (not .Values.restoreMode) -}}
{{- $resources := dig "resources" (fromYaml "{ requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 2Gi } }") $gateway -}}
{{- $service := $gateway.service | default dict -}}
{{- $name := printf "%s-consul" (include "epoxy.fullname" .) -}}
{{- $selector := printf "%s\napp.kubernetes.io/component: consul-gateway" (include "epoxy.releaseLabels" .) -}}
{{- $apis := list (include "epoxy.self" . | fromJson).apiUrl -}}
{{- range .Values.datacenters -}}
{{- $apis = append $apis .apiUrl -}}
{{- end -}}
# The gateways have pods of their own, so that they fail over to another datacenter while this one restarts.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 2 $gateway }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- $selector | nindent 8 }}
    spec:
      {{- include "epoxy.podDefaults" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 15 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      containers:
        - name: consul-gateway
          {{- include "epoxy.container" . | nindent 10 }}
          args:
            - consul-gateway
            - "--listen={{ ternary "[::]" "0.0.0.0" (eq (.Values.listenAddress | default "") "::") }}:8501"
            - --tls-cert=/etc/epoxy/secret/tls.crt
            - --tls-key=/etc/epoxy/secret/tls.key
            {{- if .Values.requireClientCertificates }}
            - --tls-ca=/etc/epoxy/secret/ca.crt
            {{- end }}
            {{- range $gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - { name: EPOXY_API, value: {{ uniq $apis | join "," | quote }} }
            {{- if .Values.auditLog }}
            - { name: EPOXY_AUDIT_LOG, value: stdout }
            {{- end }}
            - { name: EPOXY_TOKEN_FILE, value: /etc/epoxy/secret/write-token }
            {{- include "epoxy.clientTlsEnv" . | nindent 12 }}
          ports: [{ name: consul, containerPort: 8501 }]
          livenessProbe:
            httpGet: { path: /healthz, port: consul, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # /readyz needs a quorum. With it, `helm install --wait` would wait for the other releases, and an outage would stop stale reads.
          readinessProbe:
            httpGet: { path: /healthz, port: consul, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # It keeps serving while Kubernetes removes the pod from the Service.
          lifecycle:
            preStop: { exec: { command: [sleep, {{ quote .Values.shutdownDelaySeconds }}] } }
          resources: {{- toYaml $resources | nindent 12 }}
          volumeMounts: {{- include "epoxy.mounts" . | nindent 12 }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: secret
          secret:
            secretName: {{ quote .Values.existingSecret }}
            defaultMode: 288 # 0440
            items:
              {{- range list "write-token" "ca.crt" "tls.crt" "tls.key" }}
              - { key: {{ . }}, path: {{ . }} }
              {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "epoxy.labels" . | nindent 4 }}
    app.kubernetes.io/component: consul-gateway
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector: {{- $selector | nindent 4 }}
  ports: [{ name: consul, port: 8501, targetPort: consul }]
  {{- with $service.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8501, protocol: TCP }]
      {{- with .Values.networkPolicy.clients }}
      from: {{- concat . $.Values.networkPolicy.monitoring | toYaml | nindent 8 }}
      {{- end }}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- merge (dict) .Values.serviceMonitor.labels (include "epoxy.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  endpoints:
    - port: consul
      {{- include "epoxy.scrape" . | nindent 6 }}
      # The alert rules take every target of the job `epoxy` for a server or a worker.
      relabelings:
        - { action: replace, targetLabel: job, replacement: epoxy-consul }
{{- end }}
{{- end }}
