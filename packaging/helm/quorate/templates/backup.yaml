{{- define "quorate.backupSettings" }}
endpoints: {{ include "quorate.endpoint" . }}
cacert: /etc/quorate/tls/client/ca.crt
cert: /etc/quorate/tls/client/tls.crt
key: /etc/quorate/tls/client/tls.key
spool-dir: /var/lib/quorate/backup
listen-metrics-urls: http://0.0.0.0:2383
{{- end }}
{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "quorate.name" .) }}
{{- $settings := merge (deepCopy (.Values.backup.config | default dict)) (dict "to" "file:///var/lib/quorate/backup") }}
{{- $file := include "quorate.merged" (list (include "quorate.backupSettings" . | fromYaml) $settings "backup.config") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "backup") | nindent 4 }}
data:
  backup.yaml: | {{- $file | nindent 4 }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.selector" (list . "backup") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "quorate.claim" .Values.backup.storage | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "backup") | nindent 4 }}
spec:
  replicas: {{ min 1 (int .Values.size) }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "quorate.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.selector" (list . "backup") | nindent 8 }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $file)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      serviceAccountName: {{ quote .Values.backup.serviceAccountName }}
      containers:
        - name: backup
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, backup, run, --config-file, /etc/quorate/backup.yaml]
          envFrom: {{ toJson .Values.backup.envFrom }}
          ports:
            - {name: metrics, containerPort: 2383}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            # The default path, where the other commands in this pod look.
            - {name: config, mountPath: /etc/quorate/backup.yaml, subPath: backup.yaml, readOnly: true}
            {{- include "quorate.secretMount" "client" | nindent 12 }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ $name }}}
        - name: config
          configMap: {name: {{ $name }}}
        {{- include "quorate.secretVolume" (list . "client") | nindent 8 }}
{{- end }}
