{{- /* This file renders nothing. Helm renders in reverse order of names, so its errors come first. */}}
{{- $names := .Files.Get "value-names.yaml" | fromYaml }}
{{- $ofParent := .Values.parentValues | default list }}
{{- $refused := list }}
{{- range $prefix, $known := $names.known }}
{{- range $key, $value := ternary $.Values (get $.Values (trimSuffix "." $prefix)) (empty $prefix) }}
{{- $path := print $prefix $key }}
{{- if not (or (has $key $known) (has $path $ofParent) (kindIs "invalid" $value)) }}
{{- $refused = append $refused (printf "%s: %s" $path (get $names.advice $path | default "see values.yaml")) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $refused }}
{{- fail (printf "these values would have no effect:\n  %s\nRemove them, or list a parent chart's own in parentValues: see docs/helm-bitnami.md" (join "\n  " .)) }}
{{- end }}

{{- /* A parent chart configures its client from these, so they must describe the cluster. */}}
{{- $mode := include "quorate.mode" . }}
{{- if and .Values.replicaCount (gt (int .Values.size) 0) (ne (int .Values.replicaCount) (int .Values.size)) }}
{{- fail (printf "replicaCount is %v, but size is %v: set both" .Values.replicaCount .Values.size) }}
{{- end }}
{{- if and (or (.Values.auth.rbac).create (.Values.auth.rbac).enabled) (not .Values.auth.enabled) }}
{{- fail "auth.rbac does not enable authentication: set auth.enabled and auth.users" }}
{{- end }}
{{- if and .Values.auth.tls (ne (empty .Values.auth.tls.enabled) (eq $mode "plaintext")) }}
{{- fail (printf "auth.tls.enabled contradicts tls.mode, which is %s" $mode) }}
{{- end }}
{{- if regexMatch "(^|/)(bitnami[a-z]*|milvusdb)/etcd$" .Values.image.repository }}
{{- fail (printf "image.repository must name Quorate's image, not %s" .Values.image.repository) }}
{{- end }}
{{- if and (eq $mode "password") (not .Values.auth.enabled) }}
{{- fail "tls.mode=password needs auth.enabled" }}
{{- end }}

{{- /* No rollback disables authentication again, so the users must not fail. A parent chart may be about to create the Secrets. */}}
{{- $settings := dig "data" "member-0.yaml" "" (lookup "v1" "ConfigMap" .Release.Namespace (include "quorate.name" .)) | fromYaml }}
{{- if and .Values.auth.enabled $settings (not (get $settings "require-auth")) (not (contains "/charts/" .Template.BasePath)) }}
{{- range .Values.auth.users }}
{{- if and .passwordSecret (not (dig "data" "password" "" (lookup "v1" "Secret" $.Release.Namespace .passwordSecret))) }}
{{- fail (printf "the user %s would be locked out: first create the Secret %s with the key password" .name .passwordSecret) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Pods with another name have new volumes, and no record of the cluster that they replace. */}}
{{- $name := include "quorate.name" . }}
{{- $own := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $own (ne (toJson $own.spec.selector.matchLabels) (include "quorate.selector" (list . "member") | fromYaml | toJson)) }}
{{- fail (printf "the StatefulSet %s has another selector: restore the earlier nameOverride and fullnameOverride, or to replace Bitnami's chart see docs/helm-bitnami.md" $name) }}
{{- end }}
{{- if not $own }}
{{- $request := include "quorate.request" . }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $alias := dig "annotations" "quorate/alias" "" .metadata }}
{{- $isEtcd := or (has (get $labels "app.kubernetes.io/name") (list "quorate" "etcd")) (hasPrefix "etcd-" (get $labels "helm.sh/chart")) }}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (ternary $isEtcd (eq $alias $.Chart.Name) (empty $alias)) }}
{{- /* A request that the other pods have seen is left over in the values. */}}
{{- $size := lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-size" .metadata.name) }}
{{- $record := lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-record" .metadata.name) }}
{{- if or (not $request) (contains $request (toJson (list $size.data $record.data))) }}
{{- fail (printf "%s would start without the data of the StatefulSet %s: keep its name, or set restore.from with a new restore.id, or a new bootstrap.empty" $name .metadata.name) }}
{{- end }}
{{- $replaced := .metadata.name }}
{{- range until 9 }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
{{- fail (printf "the claim %s is left from an earlier attempt, and its data would be served in place of that of %s: to return to that data, use helm rollback; to discard it, delete the claims data-%s-*" .metadata.name $replaced $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
