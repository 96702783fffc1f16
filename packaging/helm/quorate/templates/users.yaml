{{- if and .Values.auth.users (not .Values.auth.enabled) }}
{{- fail "auth.users needs auth.enabled" }}
{{- end }}
{{- if and .Values.auth.enabled (gt (int .Values.size) 0) }}
{{- $users := .Values.auth.users }}
{{- $hasRoot := false }}
{{- range $users }}{{ $hasRoot = or $hasRoot (eq .name "root") }}{{ end }}
{{- if not $hasRoot }}{{ $users = prepend $users (dict "name" "root") }}{{ end }}
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* A ResourceQuota that demands limits has them for the members already. */}}
{{- $resources := .Values.auth.resources | default (merge (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) (pick (.Values.resources | default dict) "limits")) }}
# Each step can be repeated, and is until the cluster responds. The members enable authentication without this Job too.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-users
  {{- include "quorate.metadata" (list . "users" $hook) | nindent 2 }}
spec:
  backoffLimit: 20
  template:
    metadata:
      {{- include "quorate.podMetadata" (list . "users" dict) | nindent 6 }}
    spec:
      {{- include "quorate.pod" (list . dict) | nindent 6 }}
      restartPolicy: OnFailure
      {{- $step := dict "resources" $resources "env" (include "quorate.clientEnvironment" (include "quorate.endpoint" .) | fromYamlArray) | merge (include "quorate.container" . | fromYaml) | toYaml }}
      initContainers:
        - name: wait
          {{- $step | nindent 10 }}
          {{- if eq (include "quorate.mode" .) "plaintext" }}
          # ctl wait would query the advertised URLs, where a client has no certificate.
          command: [quorate, ctl, endpoint, health]
          {{- else }}
          command: [quorate, ctl, wait, --healthy, --timeout, 5m]
          {{- end }}
          volumeMounts: {{- include "quorate.secretMount" "client" | nindent 12 }}
        {{- range $index, $user := $users }}
        - name: user-{{ $index }}
          {{- $step | nindent 10 }}
          command:
            - quorate
            - ctl
            - user
            - ensure
            - {{ quote .name }}
            {{- range .read }}
            - {{ printf "--read=%s" . | quote }}
            {{- end }}
            {{- range .readwrite }}
            - {{ printf "--readwrite=%s" . | quote }}
            {{- end }}
            {{- if .passwordSecret }}
            - --new-password-file=/etc/quorate/user/password
            {{- end }}
          volumeMounts:
            {{- include "quorate.secretMount" "client" | nindent 12 }}
            {{- if .passwordSecret }}
            - {name: user-{{ $index }}, mountPath: /etc/quorate/user, readOnly: true}
            {{- end }}
        {{- end }}
      containers:
        - name: enable
          {{- $step | nindent 10 }}
          command: [quorate, ctl, auth, enable]
          volumeMounts: {{- include "quorate.secretMount" "client" | nindent 12 }}
      volumes:
        {{- include "quorate.secretVolume" (list . "client") | nindent 8 }}
        {{- range $index, $user := $users }}
        {{- with .passwordSecret }}
        - name: user-{{ $index }}
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- end }}
{{- end }}
