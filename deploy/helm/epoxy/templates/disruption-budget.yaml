{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "epoxy.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  {{- if .Values.podDisruptionBudget.maxUnavailable }}
  # By default, a pod that is not Ready has used up the budget, and blocks a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- include "epoxy.selector" . | nindent 6 }}
{{- end }}
