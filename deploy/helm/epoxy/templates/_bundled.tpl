{{/* Valkey is a sidecar, so it starts before the server and stops after it. It listens on loopback only. */}}
{{- define "epoxy.valkeyContainer" -}}
name: valkey
restartPolicy: Always
image: {{ printf "%s:%s" .Values.valkey.image.repository .Values.valkey.image.tag | quote }}
imagePullPolicy: {{ .Values.valkey.image.pullPolicy }}
{{ include "epoxy.containerSecurity" . }}
command: [sh, /etc/epoxy/valkey/start-valkey.sh]
env:
  - { name: MEMORY_LIMIT, valueFrom: { resourceFieldRef: { resource: limits.memory, divisor: "1" } } }
{{- /* Valkey responds with LOADING while it replays its append-only file. It gets two hours for that. */}}
startupProbe:
  exec:
    command: [sh, -c, 'REDISCLI_AUTH=$(cat /etc/redis/operator-password) valkey-cli --user operator ping | grep -q PONG']
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 3600
resources: {{- toYaml .Values.valkey.resources | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/redis }
  - { name: valkey-acl, mountPath: /etc/redis }
  - { name: valkey-config, mountPath: /etc/epoxy/valkey, readOnly: true }
  - { name: valkey-secret, mountPath: /etc/epoxy/secret, readOnly: true }
{{- end }}

{{- define "epoxy.valkeyVolumes" -}}
- { name: valkey-acl, emptyDir: { medium: Memory } }
- { name: valkey-config, configMap: { name: {{ include "epoxy.fullname" . }}-valkey } }
- name: valkey-secret
  secret:
    secretName: {{ quote .Values.existingSecret }}
    defaultMode: 288 # 0440
    items: [{ key: store-password, path: store-password }]
{{- end }}

{{/*
Temporal has no authentication, so it listens on loopback only. Reads and writes do not need it. It is therefore no sidecar, for which the
server would wait, and has no readiness probe.
*/}}
{{- define "epoxy.temporalContainer" -}}
name: temporal
image: {{ printf "%s:%s" .Values.temporal.image.repository .Values.temporal.image.tag | quote }}
imagePullPolicy: {{ .Values.temporal.image.pullPolicy }}
{{ include "epoxy.containerSecurity" . }}
command: [temporal, server, start-dev]
args:
  - --ip=127.0.0.1
  - --db-filename=/var/lib/temporal/temporal.db
  - {{ printf "--namespace=%s" .Values.temporal.namespace | quote }}
  - --ui-port=8233
  - --log-level=warn
env:
  {{- /* Temporal exits if it finds no name for its user. */}}
  - { name: USER, value: temporal }
  - { name: HOME, value: /tmp }
  {{- /* Otherwise Temporal reports to its maker daily. */}}
  - { name: TEMPORAL_VERSION_CHECK_DISABLED, value: "1" }
resources: {{- toYaml .Values.temporal.resources | nindent 2 }}
volumeMounts:
  - { name: temporal, mountPath: /var/lib/temporal }
  - { name: temporal-tmp, mountPath: /tmp }
{{- end }}

{{/* An entry of volumeClaimTemplates. These are immutable, so it has no label with a version. Takes a dict: root, name, storage. */}}
{{- define "epoxy.claim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .name }}
  labels: {{- include "epoxy.selector" .root | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: { requests: { storage: {{ quote .storage.size }} } }
{{- end }}

{{/* The data of Valkey's ConfigMap. All but start-valkey.sh are copies of deploy/redis, since a chart cannot read files outside itself. */}}
{{- define "epoxy.valkeyFiles" -}}
{{- range list "redis.conf" "users.acl" "trim-aof.sh" "start-valkey.sh" }}
{{ . }}: | {{- $.Files.Get (printf "files/%s" .) | trim | nindent 2 }}
{{- end }}
{{- end }}
