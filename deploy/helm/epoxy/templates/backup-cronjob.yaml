{{- if and .Values.backup.existingClaim (not .Values.restoreMode) -}}
{{- /* Each cluster and datacenter has a folder, so a restored cluster does not delete the backups of the old one. */ -}}
{{- $folder := printf "/backup/%s/%s" .Values.cluster .Values.name -}}
{{- $script := .Files.Get "files/backup.sh" | replace "\r\n" "\n" -}}
{{- $command := list "sh" "-c" $script "backup" $folder (.Values.backup.keep | int | toString) -}}
{{- $pod := dict "root" . "component" "backup" "restartPolicy" "Never" "command" $command "claim" .Values.backup.existingClaim -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "epoxy.fullname" . }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      {{- /* A Job that hangs would block all later ones. `helm upgrade --reuse-values` leaves out the defaults that an older chart lacked. */}}
      activeDeadlineSeconds: {{ .Values.backup.deadlineSeconds | default 21600 | int }}
      template: {{- include "epoxy.clientPod" $pod | nindent 8 }}
{{- end }}
