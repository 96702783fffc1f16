{{/* Takes the context, a component and annotations. */}}
{{- define "quorate.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{ merge (include "quorate.selector" (slice . 0 2) | fromYaml) ($values.podLabels | default dict) ($values.commonLabels | default dict) | toJson }}
annotations: {{ toJson (last .) }}
{{- end -}}

{{/* The same for a pod that restarts when its settings change. Takes their text in place of the annotations. */}}
{{- define "quorate.serverMetadata" -}}
{{- $annotations := merge (dict "checksum/config" (sha256sum (last .))) ((first .).Values.podAnnotations | default dict) -}}
{{ include "quorate.podMetadata" (list (first .) (index . 1) $annotations) }}
{{- end -}}

{{/*
The same for a pod that reads its settings from its own annotations, so that it keeps them until an update reaches it.
Takes a dictionary of files in place of the annotations.
*/}}
{{- define "quorate.settingsMetadata" -}}
{{- $annotations := dict -}}
{{- range $file, $text := last . -}}
{{- $_ := set $annotations (printf "quorate/%s" $file) $text -}}
{{- end -}}
{{ include "quorate.podMetadata" (list (first .) (index . 1) (merge $annotations ((first .).Values.podAnnotations | default dict))) }}
{{- end -}}

{{/*
The data of the ConfigMap from which pods of earlier charts read their settings. It stays as it is while such a pod may exist.
Takes the context, the kind and name of the workload, and the present files.
*/}}
{{- define "quorate.earlierSettings" -}}
{{- $namespace := (first .).Release.Namespace -}}
{{- $live := lookup "apps/v1" (index . 1) $namespace (index . 2) -}}
{{- $isNeeded := ne (int (dig "status" "replicas" 0 $live)) (int (dig "status" "updatedReplicas" 0 $live)) -}}
{{- range dig "spec" "template" "spec" "volumes" list $live -}}
{{- if and (eq .name "config") .configMap }}{{ $isNeeded = true }}{{ end -}}
{{- end -}}
{{- $kept := dig "data" dict (lookup "v1" "ConfigMap" $namespace (index . 2)) -}}
{{- ternary $kept (last .) (and $isNeeded (not (empty $kept))) | toYaml -}}
{{- end -}}

{{/* Takes the context, and a dictionary with the pod's own affinity and its fallback for pullSecrets. */}}
{{- define "quorate.pod" -}}
{{- $values := (first .).Values -}}
{{- $secrets := list -}}
{{- range concat (($values.global).imagePullSecrets | default list) ($values.image.pullSecrets | default list) -}}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) -}}
{{- end -}}
{{- $affinity := (last .).affinity | default dict -}}
{{- with $values.nodeAffinity }}{{ $_ := set $affinity "nodeAffinity" . }}{{ end -}}
automountServiceAccountToken: false
# A Service named quorate or etcd would set variables that look like flags.
enableServiceLinks: false
securityContext: {{ include "quorate.podSecurityContext" (first .) }}
imagePullSecrets: {{ uniq $secrets | default (last .).pullSecrets | default list | toJson }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
priorityClassName: {{ quote $values.priorityClassName }}
{{- with $affinity }}
affinity: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* OpenShift assigns the IDs, and rejects the chart's. Those that the user has chosen stay unless the mode is force. */}}
{{- define "quorate.podSecurityContext" -}}
{{- $mode := (((.Values.global).compatibility).openshift).adaptSecurityContext | default "auto" -}}
{{- $isOpenShift := and (eq $mode "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- $context := dict -}}
{{- range $key, $value := omit (.Values.podSecurityContext | default dict) "enabled" -}}
{{- $isAssigned := and (has $key (list "runAsUser" "runAsGroup" "fsGroup")) (or (eq $mode "force") (and $isOpenShift (eq (int $value) 65532))) -}}
{{- if not (or $isAssigned (kindIs "invalid" $value)) }}{{ $_ := set $context $key $value }}{{ end -}}
{{- end -}}
{{ toJson $context }}
{{- end -}}

{{/* A registry replaces the host that the repository begins with. */}}
{{- define "quorate.image" -}}
{{- $repository := .Values.image.repository -}}
{{- with (.Values.global).imageRegistry | default .Values.image.registry -}}
{{- $prefix := printf "%s/" (trimSuffix "/" .) -}}
{{- if not (hasPrefix $prefix $repository) -}}
{{- $repository = print $prefix (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $repository "") -}}
{{- end -}}
{{- end -}}
{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "quorate.container" -}}
image: {{ include "quorate.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy | default "IfNotPresent" }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end -}}
