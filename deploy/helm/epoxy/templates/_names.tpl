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

{{/*
Not empty if this revision has the init Job. Without `atUpgrades` an upgrade has none, because with an outdated list it could form a second
cluster. But an upgrade may correct the values for which the first Job still waits, so it keeps a Job that has not completed.
*/}}
{{- define "epoxy.runsInit" -}}
{{- if not (dig "initJob" "enabled" true .Values.AsMap) -}}
{{- else if or .Release.IsInstall (dig "initJob" "atUpgrades" false .Values.AsMap) -}}
  true
{{- else -}}
  {{- $prefix := printf "%s-init-" (include "epoxy.fullname" .) -}}
  {{- range (lookup "batch/v1" "Job" .Release.Namespace "").items -}}
    {{- $isOwn := eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name -}}
    {{- if and $isOwn (hasPrefix $prefix .metadata.name) (not (dig "status" "succeeded" 0 .)) }}true{{ end -}}
  {{- end -}}
{{- end -}}
{{- end }}
