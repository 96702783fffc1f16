{{- $name := include "quorate.name" . }}
{{- $tls := .Values.tls }}
{{- $named := compact (list $tls.serverSecret $tls.clientSecret (ternary $tls.proxySecret $tls.serverSecret .Values.proxy.enabled)) }}
{{- if and $named (lt (len $named) 3) }}
{{- fail "tls.serverSecret, tls.clientSecret and, with the proxy, tls.proxySecret share a CA: name all of them or none" }}
{{- end }}

{{- $wildcard := printf "*.%s" (include "quorate.domain" .) }}
{{- $names := dict }}
{{- range $leaf, $service := dict "server" $name "proxy" (printf "%s-proxy" $name) }}
{{- $short := printf "%s.%s" $service $.Release.Namespace }}
{{- $_ := set $names $leaf (concat (list $service $short (printf "%s.svc" $short) (printf "%s.svc.%s" $short $.Values.clusterDomain) "localhost") $tls.extraNames) }}
{{- end }}

{{- /* The leaves of each CA. A common name is a user's name, so the proxy, which acts for others, has none. */}}
{{- $authorities := dict }}
{{- if not $tls.peerSecret }}
{{- $_ := set $authorities "peer" (dict "peer" (dict "cn" (printf "%s-peer" $name) "names" (list $wildcard))) }}
{{- end }}
{{- if not $named }}
{{- $leaves := dict "server" (dict "cn" (printf "%s-server" $name) "names" (append $names.server $wildcard)) "client" (dict "cn" "root" "names" list) }}
{{- if .Values.proxy.enabled }}
{{- $_ := set $leaves "proxy" (dict "cn" "" "names" $names.proxy) }}
{{- end }}
{{- $_ := set $authorities "client" $leaves }}
{{- end }}

{{- range $authority, $leaves := $authorities }}
{{- $secret := printf "%s-%s-ca" $name $authority }}
{{- $kept := (lookup "v1" "Secret" $.Release.Namespace $secret).data }}
{{- $ca := "" }}
{{- if $kept }}
{{- $ca = buildCustomCert (get $kept "tls.crt") (get $kept "tls.key") }}
{{- else }}
{{- $ca = genCAWithKey $secret (int (max 3650 $tls.days)) (genPrivateKey "ecdsa") }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  labels: {{- include "quorate.labels" (list $ "ca") | nindent 4 }}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- range $leaf, $subject := $leaves }}
{{- $secret := include "quorate.secret" (list $ $leaf) }}
{{- $old := lookup "v1" "Secret" $.Release.Namespace $secret }}
{{- $data := $old.data }}
{{- /* A certificate is kept for as long as its CA and its names are. */}}
{{- $checksum := list $ca.Cert $subject | toJson | sha256sum }}
{{- if ne $checksum (dig "metadata" "annotations" "checksum/subject" "" $old) }}
{{- $addresses := ternary (list "127.0.0.1") list (has "localhost" $subject.names) }}
{{- $hosts := list }}
{{- range $subject.names }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- $new := genSignedCertWithKey $subject.cn $addresses $hosts (int $tls.days) $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  labels: {{- include "quorate.labels" (list $ $leaf) | nindent 4 }}
  annotations: {checksum/subject: {{ quote $checksum }}}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
