{{- /*
Forms the cluster once all voters respond, and changes nothing if any of them is in a cluster already. It is no hook, because Helm
waits for a hook, and this Job waits for the other releases. A list of one gets no Job: with an emptied volume, it would form a new cluster.
*/ -}}
{{- $voters := include "epoxy.voters" . | fromJsonArray -}}
{{- if and (gt (len $voters) 1) (not (include "epoxy.isEdge" .)) (not .Values.restoreMode) (include "epoxy.runsInit" .) -}}
{{- $command := list "epoxy" "init" "--wait" "--if-new" -}}
{{- if not (dig "initJob" "purgeTombstones" true .Values.AsMap) -}}
  {{- $command = append $command "--no-purge-tombstones" -}}
{{- end -}}
{{- range $voters -}}
  {{- $command = append $command (printf "%s=%s" .name .peerUrl) -}}
{{- end -}}
{{- $pod := include "epoxy.clientPod" (dict "root" . "component" "init" "restartPolicy" "OnFailure" "command" $command) -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's template is immutable, so another template needs another name.
  name: {{ include "epoxy.fullname" . }}-init-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "epoxy.labels" . | nindent 4 }}
    app.kubernetes.io/component: init
spec:
  # It never gives up, since the last release may be installed days later.
  backoffLimit: 2147483647
  template: {{- $pod | nindent 4 }}
{{- end }}
