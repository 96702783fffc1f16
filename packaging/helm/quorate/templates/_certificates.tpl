{{/* The certificates that the chart provides, as JSON: by CA and leaf, the common name and the other names. */}}
{{- define "quorate.authorities" }}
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

{{- /* The leaves of each CA. A common name is a user's name, so the proxy and applications have none. */}}
{{- $authorities := dict }}
{{- if not $tls.peerSecret }}
{{- $_ := set $authorities "peer" (dict "peer" (dict "cn" (printf "%s-peer" $name) "names" (list $wildcard))) }}
{{- end }}
{{- if not $named }}
{{- $leaves := dict "server" (dict "cn" (printf "%s-server" $name) "names" (append $names.server $wildcard)) "client" (dict "cn" "root" "names" list) }}
{{- $_ := set $leaves "app" (dict "cn" "" "names" (list "application.invalid")) }}
{{- if .Values.proxy.enabled }}
{{- $_ := set $leaves "proxy" (dict "cn" "" "names" $names.proxy) }}
{{- end }}
{{- $_ := set $authorities "client" $leaves }}
{{- end }}
{{- toJson $authorities }}
{{- end }}

{{/* Splits a leaf's names, as JSON. */}}
{{- define "quorate.alternativeNames" }}
{{- $addresses := ternary (list "127.0.0.1") list (has "localhost" .) }}
{{- $hosts := list }}
{{- range . }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- dict "ipAddresses" $addresses "dnsNames" $hosts | toJson }}
{{- end }}

{{/*
Takes a certificate in PEM. Empty while more than a third of its lifetime is left.
Helm has no function that reads a certificate. Its validity is the first two values of the DER types UTCTime and GeneralizedTime.
*/}}
{{- define "quorate.isDue" }}
{{- $der := regexReplaceAll `(?s)^.*?-----BEGIN CERTIFICATE-----|-----END.*|\s` . "" | b64dec }}
{{- $times := list }}
{{- range regexFindAll `\x17\x0d\d{12}Z|\x18\x0f\d{14}Z` $der 2 }}
{{- $digits := regexFind `\d+Z` . }}
{{- $times = append $times (toDate (ternary "060102150405Z07" "20060102150405Z07" (eq (len $digits) 13)) $digits | unixEpoch) }}
{{- end }}
{{- if or (lt (len $times) 2) (lt (mul 3 (sub (last $times) (now | unixEpoch))) (sub (last $times) (first $times))) }}true{{ end }}
{{- end }}

{{/*
Takes the context, and the fingerprint of each CA's key.
A rollback would apply the Secrets of its revision. So each revision has a hook that creates and deletes a ConfigMap named after its CA.
Once that CA is replaced, an immutable ConfigMap has that name, and the hook fails before anything is changed.
*/}}
{{- define "quorate.rollbackGuard" }}
{{- $root := first . }}
{{- $name := include "quorate.name" $root }}
{{- $history := dig "data" dict (lookup "v1" "ConfigMap" $root.Release.Namespace (printf "%s-ca-history" $name)) }}
{{- range $authority, $current := last . }}
{{- $all := append (get $history $authority | splitList " ") $current | compact | uniq }}
{{- $_ := set $history $authority (join " " $all) }}
{{- range $all }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-no-rollback-to-a-replaced-{{ $authority }}-ca-{{ . }}
  {{- $hook := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-delete-policy" "hook-succeeded" }}
  {{- include "quorate.metadata" (list $root "ca" (ternary $hook dict (eq . $current))) | nindent 2 }}
immutable: {{ ne . $current }}
data: {replaced: {{ ne . $current | quote }}}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-ca-history
  {{- include "quorate.metadata" (list $root "ca") | nindent 2 }}
data: {{ toJson $history }}
{{- end }}
