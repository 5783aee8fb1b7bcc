{{- /* The config file and its key sets. The pod has no checksum of them, because Epoxy reloads them without a restart. */ -}}
{{- if .Values.identities -}}
{{- $keySets := .Values.keySets | default dict -}}
{{- $files := dict -}}
{{- $tokens := list -}}
{{- range .Values.identities -}}
  {{- $entry := omit . "keySet" -}}
  {{- with .keySet -}}
    {{- if not (get $keySets .) -}}
      {{- fail (printf "an identity has the keySet %s, which is not in keySets: correct the name, or add the issuer's keys" .) -}}
    {{- end -}}
    {{- $_ := set $files (printf "%s.jwks" .) (get $keySets . | toJson) -}}
    {{- $_ := set $entry "jwksFile" (printf "/etc/epoxy/identities/%s.jwks" .) -}}
  {{- end -}}
  {{- $tokens = append $tokens $entry -}}
{{- end -}}
{{- $_ := set $files "epoxy.json" (dict "tokens" $tokens | toPrettyJson) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "epoxy.fullname" . }}-identities
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "epoxy.labels" . | nindent 4 }}
data: {{- toYaml $files | nindent 2 }}
{{- end }}
