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
  {{- include "quorate.metadata" (list . "backup") | nindent 2 }}
data:
  backup.yaml: | {{- $file | nindent 4 }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name }}
{{- /* A new claim that no pod uses may stay pending, and Helm would wait for it. */}}
{{- if or $claim (gt (int .Values.size) 0) (include "quorate.restoreTarget" .) (not (include "quorate.isConnected" .)) }}
{{- /* The annotation has the class that the chart set. If Helm adopted one that Kubernetes filled in, a rollback could not remove it. */}}
{{- $existing := ternary dict (dict "storageClassName" (dig "metadata" "annotations" "quorate/storage-class" nil $claim)) (empty $claim) }}
{{- $spec := include "quorate.claim" (list . .Values.backup.storage $existing) | fromYaml }}
{{- $annotations := include "quorate.kept" . | fromJson }}
{{- if hasKey $spec "storageClassName" }}{{ $_ := set $annotations "quorate/storage-class" $spec.storageClassName }}{{ end }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.stableLabels" (list . "backup") | nindent 4 }}
  annotations: {{ toJson $annotations }}
spec: {{ toJson $spec }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-lookup
  {{- include "quorate.metadata" (list . "backup") | nindent 2 }}
spec:
  # Empty pods query the backups before there is a cluster, without which this pod is not ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" (list . "backup") | nindent 4 }}
  ports:
    - {name: http, port: 2383}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "backup") | nindent 2 }}
spec:
  replicas: {{ min 1 (int .Values.size) }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "quorate.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.serverMetadata" (list . "backup" $file) | nindent 6 }}
    spec:
      {{- include "quorate.pod" (list . dict) | nindent 6 }}
      # Under another name, a new pod would pause the backups until its predecessor's claim in the bucket expires.
      hostname: {{ $name }}
      serviceAccountName: {{ quote .Values.backup.serviceAccountName }}
      containers:
        - name: backup
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, backup, run, --config-file, /etc/quorate/backup.yaml]
          env:
            - {name: ETCDCTL_BOOTSTRAP_REQUEST, value: {{ include "quorate.request" . | default "none" }}}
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
