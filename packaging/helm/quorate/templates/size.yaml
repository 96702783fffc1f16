{{- $name := printf "%s-size" (include "quorate.name" .) }}
{{- $size := int .Values.size }}
{{- $replicas := int (include "quorate.replicas" .) }}
{{- if lt $replicas $size }}
{{- fail (printf "replicas (%d) is less than size (%d): set replicas=null" $replicas $size) }}
{{- end }}
{{- if and (eq $size 0) (gt $replicas 0) }}
{{- fail "size 0 stops all pods: set replicas=null" }}
{{- end }}
{{- $last := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) }}
{{- /* Helm would apply the new size before it failed at the StatefulSet. */}}
{{- $storage := toJson (list .Values.storage.size .Values.storage.className) }}
{{- if and $set (ne $storage (dig "storage" $storage $last)) }}
{{- fail "Kubernetes cannot change a StatefulSet's storage: expand the claims, delete the StatefulSet with --cascade=orphan, and upgrade" }}
{{- end }}
{{- if and $set (ne .Values.clusterDomain (dig "clusterDomain" .Values.clusterDomain $last)) }}
{{- fail "clusterDomain is part of the members' URLs: back up any data, uninstall, delete the claims, and install again" }}
{{- end }}
{{- if and $set (ne $set.spec.serviceName (include "quorate.headless" .)) }}
{{- fail "service.headlessSuffix is part of the members' URLs, and an upgrade cannot change it" }}
{{- end }}
{{- $claims := list }}
{{- range until 9 }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "quorate.name" $) .) }}
{{- $claims = append $claims . }}
{{- end }}
{{- end }}
{{- if and $claims (gt $size 0) (ge (first $claims) $replicas) }}
{{- fail (printf "empty pods would bootstrap a cluster beside the claims with the ordinals %v: set replicas=%d to use their data, or delete them" $claims (add1 (last $claims))) }}
{{- end }}
{{- /* The last size other than zero. A restore leaves one member, and deleted claims leave none. */}}
{{- $members := ternary 1 (ternary 0 (int (dig "members" "0" $last)) (empty $claims)) (eq (include "quorate.restoreTarget" .) "volume") }}
{{- /* A pod that is still ready has not left yet. */}}
{{- $voters := max $members (int (dig "status" "readyReplicas" 0 $set)) }}
{{- if and (gt $size 0) (le $replicas (div $voters 2)) }}
{{- fail (printf "%d of %d members are no quorum, and could not remove the others: also set replicas=%d, and set replicas=null when they have left" $replicas $voters $voters) }}
{{- end }}
# Apart from the members' settings, because a new size must reach the pods without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "member") | nindent 2 }}
data:
  size: {{ quote $size }}
  bootstrap: {{ include "quorate.bootstrapFile" . | quote }}
  members: {{ $size | default $members | quote }}
  storage: {{ quote $storage }}
  clusterDomain: {{ quote .Values.clusterDomain }}
  endpoints: |
    {{- range until (int (max 1 ($size | default $members))) }}
    https://{{ include "quorate.host" (list $ .) }}:2379
    {{- end }}
