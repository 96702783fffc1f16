{{- define "quorate.restorePod" }}
{{- $name := include "quorate.name" . }}
{{- $restore := .Values.restore }}
{{- $peerURL := printf "https://%s:2380" (include "quorate.host" (list . 0)) }}
{{- $sends := eq (include "quorate.restoreTarget" .) "pod" }}
{{- $readsBackupClaim := eq (dig "persistentVolumeClaim" "claimName" "" ($restore.volume | default dict)) (printf "%s-backup" $name) }}
{{- $pod := dict }}
{{- /* Only one node can attach that claim. */}}
{{- if and $sends $readsBackupClaim .Values.backup.enabled }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" (list . "backup") | fromYaml)) }}
{{- $_ := set $pod "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term))) }}
{{- end -}}
metadata:
  {{- include "quorate.podMetadata" (list . "restore" dict) | nindent 2 }}
spec:
  {{- include "quorate.pod" (list . $pod) | nindent 2 }}
  serviceAccountName: {{ quote .Values.backup.serviceAccountName }}
  restartPolicy: Never
  containers:
    - name: restore
      {{- include "quorate.container" . | nindent 6 }}
      command:
        - quorate
        - backup
        - restore-pod
        - --data-dir=/var/lib/quorate/data
        - --request={{ include "quorate.request" . }}
        {{- if $sends }}
        - --pod={{ $peerURL }}
        - --tls-dir=/etc/quorate/tls/peer
        {{- else }}
        - --record=/etc/quorate/record
        {{- end }}
        - --
        {{- if hasPrefix "/" $restore.from }}
        - snapshot
        - restore
        - {{ quote $restore.from }}
        - --bump-revision=1000000000
        - --mark-compacted
        {{- else }}
        - backup
        - restore
        - {{ printf "--to=%s" $restore.from | quote }}
        {{- if $sends }}
        - --bootstrap-request={{ include "quorate.request" . }}
        {{- end }}
        {{- end }}
        - --name={{ $name }}-0
        - --initial-cluster={{ $name }}-0={{ $peerURL }}
        - --initial-advertise-peer-urls={{ $peerURL }}
        # The cluster's ID follows from the token, and must differ from that of any leftover volume.
        - --initial-cluster-token=$(POD_UID)
        {{- range $restore.args }}
        - {{ quote . }}
        {{- end }}
      env:
        - name: POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
      envFrom: {{ toJson .Values.backup.envFrom }}
      resources: {{ $restore.resources | default .Values.resources | toJson }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/quorate}
        {{- if $sends }}
        {{- include "quorate.secretMount" "peer" | nindent 8 }}
        {{- else }}
        - {name: record, mountPath: /etc/quorate/record, readOnly: true}
        {{- end }}
        {{- if $restore.volume }}
        - {name: source, mountPath: /restore, readOnly: true}
        {{- end }}
  volumes:
    {{- if $sends }}
    - {name: data, emptyDir: {}}
    {{- include "quorate.secretVolume" (list . "peer") | nindent 4 }}
    {{- else }}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $name }}-0}
    # Under helm template, only the Job can see that restore.from is left over from an earlier restore.
    - name: record
      projected:
        sources:
          - configMap: {name: {{ $name }}-record, optional: true}
    {{- if and .Values.backup.enabled (not $readsBackupClaim) }}
    # Helm waits for this claim, which may stay pending until a pod names it.
    - name: backup
      persistentVolumeClaim: {claimName: {{ $name }}-backup}
    {{- end }}
    {{- end }}
    {{- with $restore.volume }}
    - {{ merge (dict "name" "source") . | toJson }}
    {{- end }}
{{- end }}

{{- $name := include "quorate.name" . }}
{{- $target := include "quorate.restoreTarget" . }}
{{- if .Values.restore.from }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-restore-requested
  labels: {{- include "quorate.stableLabels" (list . "restore") | nindent 4 }}
  annotations: {{ include "quorate.kept" . }}
data:
  restore-requested: While this exists, empty pods bootstrap a cluster only with bootstrap.empty, even if the restore never ran.
{{- end }}
{{- if eq $target "volume" }}
---
# The StatefulSet adopts this claim for its first pod, which starts as a cluster of one.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{- include "quorate.stableLabels" (list . "member") | nindent 4 }}
  annotations: {{ include "quorate.kept" . }}
spec: {{- include "quorate.memberClaim" . | nindent 2 }}
{{- end }}
{{- if $target }}
{{- $pod := include "quorate.restorePod" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job cannot be changed, and under helm template every revision is 1. */}}
  name: {{ $name }}-restore-{{ ternary .Release.Revision (print .Release.Revision $pod | sha256sum | trunc 8) (eq $target "volume") }}
  {{- include "quorate.metadata" (list . "restore") | nindent 2 }}
spec:
  backoffLimit: 1
  template: {{- $pod | nindent 4 }}
{{- end }}
