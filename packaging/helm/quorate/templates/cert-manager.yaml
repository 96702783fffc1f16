{{- if .Values.tls.certManager }}
{{- $kept := include "quorate.kept" . | fromJson }}
{{- range $authority, $leaves := include "quorate.authorities" . | fromJson }}
{{- $ca := printf "%s-%s-ca" (include "quorate.name" $) $authority }}
{{- $old := lookup "v1" "Secret" $.Release.Namespace $ca }}
{{- if and $old (not (dig "metadata" "annotations" "helm.sh/resource-policy" "" $old)) }}
{{- fail (printf "this upgrade would delete the Secret %s: upgrade once without tls.certManager" $ca) }}
{{- end }}
{{- range $issuer, $spec := dict (printf "%s-self-signed" $ca) (dict "selfSigned" dict) $ca (dict "ca" (dict "secretName" $ca)) }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $issuer }}
  {{- include "quorate.metadata" (list $ "ca") | nindent 2 }}
spec: {{ toJson $spec }}
{{- end }}
---
# It is kept because cert-manager may be set to delete a Secret with its Certificate.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $ca }}
  {{- include "quorate.metadata" (list $ "ca" $kept) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $ca }}
  secretName: {{ $ca }}
  secretTemplate: {annotations: {{ toJson $kept }}}
  {{- /* A leaf gets the renewed CA only with its own renewal, which must come within the CA's last third. */}}
  duration: {{ max 3650 (mul 3 $.Values.tls.days) | min 100000 | mul 24 }}h0m0s
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $ca }}-self-signed}
{{- range $leaf, $subject := $leaves }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "quorate.secret" (list $ $leaf) }}
  {{- include "quorate.metadata" (list $ $leaf) | nindent 2 }}
spec:
  secretName: {{ include "quorate.secret" (list $ $leaf) }}
  {{- range $field, $value := set (include "quorate.alternativeNames" $subject.names | fromJson) "commonName" $subject.cn }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  usages: [digital signature, client auth{{ if not (has $leaf (list "client" "app")) }}, server auth{{ end }}]
  duration: {{ mul 24 $.Values.tls.days }}h0m0s
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {kind: Issuer, name: {{ $ca }}}
{{- end }}
{{- end }}
{{- end }}
