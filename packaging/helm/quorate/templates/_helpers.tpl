{{/* With --reuse-values, Helm keeps an older chart's defaults. Values that 0.4.0 lacks therefore have defaults in the templates too. */}}

{{/* Short enough for the suffixes, and for the StatefulSet's revision label. An alias changes no name. */}}
{{- define "quorate.name" -}}
{{- $chart := .Values.nameOverride | default "quorate" -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name)) -}}
{{- if or (gt (len $name) 45) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) -}}
{{- fail (printf "%s cannot name the Services: choose a release name or fullnameOverride that is shorter, begins with a letter and has no dot" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "quorate.headless" -}}
{{ include "quorate.name" . }}-{{ .Values.service.headlessSuffix | default "peers" }}
{{- end -}}

{{/* The domain of the members' pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Takes the context and an ordinal. */}}
{{- define "quorate.host" -}}
{{ include "quorate.name" (first .) }}-{{ last . }}.{{ include "quorate.domain" (first .) }}
{{- end -}}

{{- define "quorate.port" -}}
{{ .Values.service.port | default 2379 | int }}
{{- end -}}

{{- define "quorate.address" -}}
{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ include "quorate.port" . }}
{{- end -}}

{{/* For the chart's own clients, which use root's certificate in every mode. */}}
{{- define "quorate.endpoint" -}}
https://{{ include "quorate.address" . }}
{{- end -}}

{{- define "quorate.mode" -}}
{{ .Values.tls.mode | default "mutual" }}
{{- end -}}

{{/* For applications. */}}
{{- define "quorate.scheme" -}}
{{ ternary "http" "https" (eq (include "quorate.mode" .) "plaintext") }}
{{- end -}}

{{- define "quorate.replicas" -}}
{{ ternary .Values.size .Values.replicas (kindIs "invalid" .Values.replicas) | int }}
{{- end -}}

{{/* These take the context and a component. The name label distinguishes two subcharts of one release. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ coalesce (first .).Values.nameOverride (first .).Values.fullnameOverride "quorate" | quote }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* For pods, claims and other objects that a new version must not change. */}}
{{- define "quorate.stableLabels" -}}
{{ merge (include "quorate.selector" . | fromYaml) ((first .).Values.commonLabels | default dict) | toYaml }}
{{- end -}}

{{- define "quorate.labels" -}}
{{- $release := dict "app.kubernetes.io/version" (first .).Chart.AppVersion "app.kubernetes.io/managed-by" (first .).Release.Service -}}
{{ merge $release (include "quorate.stableLabels" . | fromYaml) | toYaml }}
{{- end -}}

{{/* Takes the context, a component, and optionally annotations. */}}
{{- define "quorate.metadata" -}}
labels: {{- include "quorate.labels" (slice . 0 2) | nindent 2 }}
{{- with merge dict (index (append . dict) 2 | default dict) ((first .).Values.commonAnnotations | default dict) }}
annotations: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* The annotations with which an object survives an uninstall, and pruning by Argo CD or Flux. */}}
{{- define "quorate.kept" -}}
{{- $common := .Values.commonAnnotations | default dict -}}
{{- $argo := "argocd.argoproj.io/sync-options" -}}
{{- $options := list "Prune=false,Delete=false" (get $common $argo) | compact | join "," -}}
{{ merge (dict "helm.sh/resource-policy" "keep" $argo $options "kustomize.toolkit.fluxcd.io/prune" "disabled") $common | toJson }}
{{- end -}}

{{/* Empty under helm template, where a lookup returns not even an empty list. */}}
{{- define "quorate.isConnected" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end -}}

{{/* Takes the context and one of peer, server, client, app and proxy. */}}
{{- define "quorate.secret" -}}
{{ get (first .).Values.tls (printf "%sSecret" (last .)) | default (printf "%s-%s-tls" (include "quorate.name" (first .)) (last .)) }}
{{- end -}}

{{- define "quorate.secretVolume" -}}
- name: {{ last . }}-tls
  secret: {secretName: {{ include "quorate.secret" . | quote }}, defaultMode: 288}
{{- end -}}

{{- define "quorate.secretMount" -}}
- {name: {{ . }}-tls, mountPath: /etc/quorate/tls/{{ . }}, readOnly: true}
{{- end -}}

{{/* The variables of etcdctl. Takes an endpoint and the mounted certificate. */}}
{{- define "quorate.clientEnvironment" -}}
- {name: ETCDCTL_ENDPOINTS, value: {{ first . | quote }}}
- {name: ETCDCTL_CACERT, value: /etc/quorate/tls/{{ last . }}/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/quorate/tls/{{ last . }}/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/quorate/tls/{{ last . }}/tls.key}
{{- end -}}

{{/*
Takes the context, the storage values, and the specification of the existing claim or template.
0.4.0 ignored the global class, and a claim cannot change, so it applies only to claims that are known to be new.
*/}}
{{- define "quorate.claim" -}}
{{- $root := index . 0 -}}
{{- $storage := index . 1 -}}
{{- $class := $storage.className -}}
{{- $global := coalesce ($root.Values.global).storageClass ($root.Values.global).defaultStorageClass -}}
{{- if kindIs "string" $class -}}
{{- else if index . 2 -}}
{{- $class = (index . 2).storageClassName -}}
{{- else if and $global (or $root.Values.nameOverride $root.Values.fullnameOverride (include "quorate.isConnected" $root)) -}}
{{- $class = ternary "" $global (eq $global "-") -}}
{{- end -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ quote $storage.size }}}
{{- if kindIs "string" $class }}
storageClassName: {{ quote $class }}
{{- end }}
{{- end -}}

{{- define "quorate.memberClaim" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) -}}
{{ include "quorate.claim" (list . .Values.storage (dig "spec" "volumeClaimTemplates" (list dict) $set | first).spec) }}
{{- end -}}

{{/* Takes the chart's settings, the user's, and the name of the value that holds those. */}}
{{- define "quorate.merged" -}}
{{- $own := index . 0 -}}
{{- $path := index . 2 -}}
{{- range $key, $value := index . 1 | default dict -}}
{{- if and (kindIs "map" (get $own $key)) (kindIs "map" $value) -}}
{{- $_ := include "quorate.merged" (list (get $own $key) $value (printf "%s.%s" $path $key)) -}}
{{- else if hasKey $own $key -}}
{{- fail (printf "%s.%s is set by the chart" $path $key) -}}
{{- else -}}
{{- $_ := set $own $key $value -}}
{{- end -}}
{{- end -}}
{{- toYaml $own -}}
{{- end -}}
