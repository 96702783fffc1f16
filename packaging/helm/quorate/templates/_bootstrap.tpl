{{/* The name of the ConfigMap in which the pods record their cluster; empty if they keep none. */}}
{{- define "quorate.record" -}}
{{ if ne (toString (.Values.bootstrap).record) "false" }}{{ include "quorate.name" . }}-record{{ end }}
{{- end -}}

{{- define "quorate.serviceAccount" -}}
{{ .Values.serviceAccountName | default (ternary "" (printf "%s-member" (include "quorate.name" .)) (empty (include "quorate.record" .))) }}
{{- end -}}

{{/*
The ID of the restore or bootstrap that the values request. A later chart must derive the same, or a used request would work again.
With restore.id, nothing else counts, so that a moved bucket or a renamed key is no new request.
*/}}
{{- define "quorate.request" -}}
{{- $restore := .Values.restore -}}
{{- if $restore.from -}}
{{- $identity := ternary (list $restore.from ($restore.args | default list)) $restore.id (empty $restore.id) -}}
restore-{{ toJson $identity | trimAll "\"" | sha256sum | trunc 16 }}
{{- else if (.Values.bootstrap).empty -}}
empty-{{ toJson .Values.bootstrap.empty | trimAll "\"" | sha256sum | trunc 16 }}
{{- end -}}
{{- end -}}

{{/* Where the restore Job puts the data: "pod", or "volume" while no pod runs. Empty if there is no Job. */}}
{{- define "quorate.restoreTarget" -}}
{{- if .Values.restore.from -}}
{{- $record := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-record" (include "quorate.name" .))) -}}
{{- $isUsed := and (include "quorate.record" .) (contains (include "quorate.request" .) (get $record "requests")) (not $record.claim) -}}
{{- if $isUsed -}}
{{- else if gt (int .Values.size) 0 -}}
pod
{{- else if not .Values.restore.id -}}
volume
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The contents of --stateful-set-bootstrap-file. */}}
{{- define "quorate.bootstrapFile" -}}
{{- $file := dict "namespace" .Release.Namespace "directory" "/etc/quorate/bootstrap" -}}
{{- with include "quorate.record" . }}{{ $_ := set $file "record" . }}{{ end -}}
{{- with include "quorate.request" . }}{{ $_ := set $file (splitList "-" . | first) . }}{{ end -}}
{{- if .Values.backup.enabled -}}
{{- $_ := set $file "backups" (printf "http://%s-backup-lookup.%s.svc.%s:2383" (include "quorate.name" .) .Release.Namespace .Values.clusterDomain) -}}
{{- end -}}
{{ toJson $file }}
{{- end -}}
