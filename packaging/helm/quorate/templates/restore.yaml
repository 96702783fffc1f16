{{- with .Values.restore.from }}
{{- if ne (int $.Values.size) 0 }}
{{- fail "restore.from needs size=0; when the restore has finished, set the size and restore.from=null" }}
{{- end }}
{{- $name := include "quorate.name" $ }}
{{- $peerURL := printf "https://%s:2380" (include "quorate.host" (list $ 0)) }}
# The StatefulSet adopts this claim for its first pod, which starts as a cluster of one.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{- include "quorate.selector" (list $ "member") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "quorate.claim" $.Values.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore-{{ $.Release.Revision }}
  labels: {{- include "quorate.labels" (list $ "restore") | nindent 4 }}
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {{- include "quorate.selector" (list $ "restore") | nindent 8 }}
    spec:
      {{- include "quorate.pod" $ | nindent 6 }}
      serviceAccountName: {{ quote $.Values.backup.serviceAccountName }}
      restartPolicy: Never
      {{- with $.Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: restore
          {{- include "quorate.container" $ | nindent 10 }}
          command:
            - quorate
            {{- if hasPrefix "/" . }}
            - snapshot
            - restore
            - {{ quote . }}
            - --bump-revision=1000000000
            - --mark-compacted
            {{- else }}
            - backup
            - restore
            - {{ printf "--to=%s" . | quote }}
            {{- end }}
            - --data-dir=/var/lib/quorate/data
            - --name={{ $name }}-0
            - --initial-cluster={{ $name }}-0={{ $peerURL }}
            - --initial-advertise-peer-urls={{ $peerURL }}
            # The cluster's ID follows from the token, and must differ from that of any leftover volume.
            - --initial-cluster-token=$(POD_UID)
            {{- range $.Values.restore.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
          envFrom: {{ toJson $.Values.backup.envFrom }}
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            {{- if $.Values.restore.volume }}
            - {name: source, mountPath: /restore, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $name }}-0}
        {{- with $.Values.restore.volume }}
        - {{ merge (dict "name" "source") . | toJson }}
        {{- end }}
{{- end }}
