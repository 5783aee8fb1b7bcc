{{/* The prefix of all object names. It leaves room for the suffixes that the chart and Kubernetes add. */}}
{{- define "epoxy.fullname" -}}
{{- $name := ternary .Release.Name (printf "epoxy-%s" .Release.Name) (hasPrefix "epoxy" .Release.Name) | replace "." "-" -}}
{{- if gt (len $name) 44 -}}
{{- printf "%s-%s" (trunc 35 $name) (sha256sum .Release.Name | trunc 8) -}}
{{- else -}}
{{- $name -}}
{{- end -}}
{{- end }}

{{/* The labels of a release that never change. */}}
{{- define "epoxy.releaseLabels" -}}
app.kubernetes.io/name: epoxy
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the datacenter's pod, and not the pods of Jobs and tests. */}}
{{- define "epoxy.selector" -}}
{{ include "epoxy.releaseLabels" . }}
app.kubernetes.io/component: datacenter
{{- end }}

{{- define "epoxy.labels" -}}
{{ include "epoxy.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | quote }}
{{- end }}

{{/* This datacenter's entry of `datacenters`, as JSON. It also makes the checks that the schema cannot express. */}}
{{- define "epoxy.self" -}}
{{- $byName := dict -}}
{{- $seen := dict -}}
{{- range .Values.datacenters -}}
  {{- range list .name .peerUrl .apiUrl -}}
    {{- if hasKey $seen . -}}
      {{- fail (printf "datacenters has %s twice: give each datacenter its own name, peerUrl and apiUrl" .) -}}
    {{- end -}}
    {{- $_ := set $seen . true -}}
  {{- end -}}
  {{- $_ := set $byName .name . -}}
{{- end -}}
{{- if not (hasKey $byName .Values.name) -}}
  {{- fail (printf "name is %s, but datacenters has only %s: correct the name, or add it to the list" .Values.name (keys $byName | sortAlpha | join ", ")) -}}
{{- end -}}
{{- get $byName .Values.name | toJson -}}
{{- end }}

{{/* The entries of `datacenters` that form the cluster, as JSON. */}}
{{- define "epoxy.voters" -}}
{{- $voters := list -}}
{{- range .Values.datacenters -}}
  {{- if dig "voter" true . -}}
    {{- $voters = append $voters . -}}
  {{- end -}}
{{- end -}}
{{- if not $voters -}}
  {{- fail "datacenters has only edge regions (voter: false): list the voters too" -}}
{{- end -}}
{{- toJson $voters -}}
{{- end }}

{{/* Not empty if this datacenter is an edge region. */}}
{{- define "epoxy.isEdge" -}}
{{- if not (dig "voter" true (include "epoxy.self" . | fromJson)) }}true{{ end -}}
{{- end }}
