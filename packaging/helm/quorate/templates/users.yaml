{{- /* Takes the context, the users, and a last command if any. Each step can be repeated, and is until the cluster responds. */}}
{{- define "quorate.usersJob" }}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- /* A ResourceQuota that demands limits has them for the members already. */}}
{{- $resources := $values.auth.resources | default (merge (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) (pick ($values.resources | default dict) "limits")) }}
{{- $env := include "quorate.clientEnvironment" (list (include "quorate.endpoint" $root) "client") | fromYamlArray }}
{{- $mounts := include "quorate.secretMount" "client" | fromYamlArray }}
{{- $volumes := include "quorate.secretVolume" (list $root "client") | fromYamlArray }}
{{- $steps := list (dict "name" "wait" "command" (list "quorate" "ctl" "wait" "--healthy" "--timeout" "5m")) }}
{{- range $index, $user := index . 1 }}
{{- $step := dict "name" (printf "user-%d" $index) }}
{{- $command := list "quorate" "ctl" "user" "ensure" .name }}
{{- range .read }}{{ $command = append $command (print "--read=" .) }}{{ end }}
{{- range .readwrite }}{{ $command = append $command (print "--readwrite=" .) }}{{ end }}
{{- with .passwordSecret }}
{{- $command = append $command "--new-password-file=/etc/quorate/user/password" }}
{{- $_ := set $step "volumeMounts" (append $mounts (dict "name" $step.name "mountPath" "/etc/quorate/user" "readOnly" true)) }}
{{- $volumes = append $volumes (dict "name" $step.name "secret" (dict "secretName" . "defaultMode" 288)) }}
{{- end }}
{{- $steps = append $steps (set $step "command" $command) }}
{{- end }}
{{- with index . 2 }}{{ $steps = append $steps (dict "name" (last .) "command" .) }}{{ end }}
{{- range $steps }}
{{- $_ := merge . (include "quorate.container" $root | fromYaml) (dict "resources" $resources "env" $env "volumeMounts" $mounts) }}
{{- end -}}
backoffLimit: 20
template:
  metadata:
    {{- include "quorate.podMetadata" (list $root "users" dict) | nindent 4 }}
  spec:
    {{- include "quorate.pod" (list $root dict) | nindent 4 }}
    restartPolicy: OnFailure
    initContainers: {{- initial $steps | toYaml | nindent 6 }}
    containers: {{- list (last $steps) | toYaml | nindent 6 }}
    volumes: {{- toYaml $volumes | nindent 6 }}
{{- end }}

{{- if and .Values.auth.users (not .Values.auth.enabled) }}
{{- fail "auth.users needs auth.enabled" }}
{{- end }}
{{- if and .Values.auth.enabled (gt (int .Values.size) 0) }}
{{- $users := .Values.auth.users | default list }}
{{- if $users }}
{{- $spec := include "quorate.usersJob" (list . $users list) }}
# A hook may run only once all pods are ready, and a parent chart's pods need their users for that.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-users-{{ print .Release.Revision (include "quorate.request" .) $spec | sha256sum | trunc 8 }}
  {{- include "quorate.metadata" (list . "users") | nindent 2 }}
spec: {{- $spec | nindent 2 }}
{{- end }}
{{- $hasRoot := false }}
{{- range $users }}{{ $hasRoot = or $hasRoot (eq .name "root") }}{{ end }}
{{- if not $hasRoot }}{{ $users = prepend $users (dict "name" "root") }}{{ end }}
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
---
# With this hook, Helm returns only when the users exist and authentication is on, even if no member has restarted yet.
# It is deleted when Helm gives up, or it could enable authentication after a rollback.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-users
  {{- include "quorate.metadata" (list . "users" $hook) | nindent 2 }}
spec: {{- include "quorate.usersJob" (list . $users (list "quorate" "ctl" "auth" "enable")) | nindent 2 }}
{{- end }}
