{{/* Short enough for the suffixes, and for the StatefulSet's revision label. */}}
{{- define "quorate.name" -}}
{{- $name := ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) -}}
{{- if or (gt (len $name) 45) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) -}}
{{- fail (printf "%s cannot name the Services: choose a release name that is shorter, begins with a letter and has no dot" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The domain of the members' pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Takes the context and an ordinal. */}}
{{- define "quorate.host" -}}
{{ include "quorate.name" (first .) }}-{{ last . }}.{{ include "quorate.domain" (first .) }}
{{- end -}}

{{- define "quorate.endpoint" -}}
https://{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{- define "quorate.replicas" -}}
{{ ternary .Values.size .Values.replicas (kindIs "invalid" .Values.replicas) | int }}
{{- end -}}

{{/* These take the context and a component. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end -}}

{{/* Takes the context and one of peer, server, client and proxy. */}}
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

{{/* The variables of etcdctl, for an endpoint. */}}
{{- define "quorate.clientEnvironment" -}}
- {name: ETCDCTL_ENDPOINTS, value: {{ quote . }}}
- {name: ETCDCTL_CACERT, value: /etc/quorate/tls/client/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/quorate/tls/client/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/quorate/tls/client/tls.key}
{{- end -}}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
# A Service named quorate or etcd would set variables that look like flags.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ quote .Values.priorityClassName }}
{{- end -}}

{{- define "quorate.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* Takes the storage values. */}}
{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ quote .size }}}
{{- if kindIs "string" .className }}
storageClassName: {{ quote .className }}
{{- end }}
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
