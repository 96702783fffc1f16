{{- if and .Values.auth.users (not .Values.auth.enabled) }}
{{- fail "auth.users needs auth.enabled" }}
{{- end }}
{{- if and .Values.auth.enabled (gt (int .Values.size) 0) }}
{{- $users := .Values.auth.users }}
{{- $hasRoot := false }}
{{- range $users }}{{ $hasRoot = or $hasRoot (eq .name "root") }}{{ end }}
{{- if not $hasRoot }}{{ $users = prepend $users (dict "name" "root") }}{{ end }}
# Each step can be repeated, and is until the cluster responds.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-users
  labels: {{- include "quorate.labels" (list . "users") | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 20
  template:
    metadata:
      labels: {{- include "quorate.selector" (list . "users") | nindent 8 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      {{- $step := dict "env" (include "quorate.clientEnvironment" (include "quorate.endpoint" .) | fromYamlArray) | merge (include "quorate.container" . | fromYaml) | toYaml }}
      initContainers:
        - name: wait
          {{- $step | nindent 10 }}
          command: [quorate, ctl, wait, --healthy, --timeout, 5m]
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
