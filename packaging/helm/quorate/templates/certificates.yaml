{{- if not .Values.tls.certManager }}
{{- $days := int .Values.tls.days }}
{{- $fingerprints := dict }}
{{- range $authority, $leaves := include "quorate.authorities" . | fromJson }}
{{- $secret := printf "%s-%s-ca" (include "quorate.name" $) $authority }}
{{- $kept := (lookup "v1" "Secret" $.Release.Namespace $secret).data | default dict }}
{{- $ca := "" }}
{{- if get $kept "tls.crt" | b64dec | include "quorate.isDue" }}
{{- /* With the same key and name, the old and the renewed CA accept each other's certificates. */}}
{{- $ca = genCAWithKey $secret (int (max 3650 $days)) (get $kept "tls.key" | b64dec | default (genPrivateKey "ecdsa")) }}
{{- else }}
{{- $ca = buildCustomCert (get $kept "tls.crt") (get $kept "tls.key") }}
{{- end }}
{{- $_ := set $fingerprints $authority (sha256sum $ca.Key | trunc 10) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  {{- include "quorate.metadata" (list $ "ca" (include "quorate.kept" $ | fromJson)) | nindent 2 }}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- range $leaf, $subject := $leaves }}
{{- $secret := include "quorate.secret" (list $ $leaf) }}
{{- $old := lookup "v1" "Secret" $.Release.Namespace $secret }}
{{- $data := $old.data }}
{{- /* A certificate is kept until it is due, or its CA or its names change. */}}
{{- $checksum := list $ca.Cert $subject | toJson | sha256sum }}
{{- if or (ne $checksum (dig "metadata" "annotations" "checksum/subject" "" $old)) (dig "data" "tls.crt" "" $old | b64dec | include "quorate.isDue") }}
{{- $names := include "quorate.alternativeNames" $subject.names | fromJson }}
{{- $new := genSignedCertWithKey $subject.cn $names.ipAddresses $names.dnsNames $days $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  {{- include "quorate.metadata" (list $ $leaf (dict "checksum/subject" $checksum)) | nindent 2 }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
{{- if and $fingerprints (include "quorate.isConnected" .) }}
{{- include "quorate.rollbackGuard" (list . $fingerprints) }}
{{- end }}
{{- end }}
