# For clients. By default it follows the readiness of the pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "epoxy.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
  {{- with .Values.clientService.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.clientService.type }}
  {{- if .Values.clientService.publishNotReadyAddresses }}
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- include "epoxy.selector" . | nindent 4 }}
  ports: [{ name: api, port: 7110, targetPort: api }]
  {{- with .Values.clientService.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
---
# For the other datacenters. A server becomes ready only once it reaches a quorum, so two that restart together would wait for each other
# without publishNotReadyAddresses.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "epoxy.fullname" . }}-peer
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
  {{- with .Values.peerService.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.peerService.type }}
  publishNotReadyAddresses: true
  selector: {{- include "epoxy.selector" . | nindent 4 }}
  ports: [{ name: peer, port: 7111, targetPort: peer }]
  {{- with .Values.peerService.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
---
# For the StatefulSet, and for Prometheus, which must also scrape a server that is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "epoxy.fullname" . }}-headless
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "epoxy.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "epoxy.selector" . | nindent 4 }}
  ports:
    - { name: server, port: 7110, targetPort: api }
    - { name: worker, port: 7119, targetPort: worker }
