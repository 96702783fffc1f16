{{- define "quorate.proxySettings" }}
data-dir: /var/lib/quorate/proxy
endpoints-file: /etc/quorate/size/endpoints
listen-client-urls: {{ include "quorate.scheme" . }}://0.0.0.0:2379
listen-metrics-urls: http://0.0.0.0:2382
{{- if ne (include "quorate.mode" .) "plaintext" }}
cert-file: /etc/quorate/tls/proxy/tls.crt
key-file: /etc/quorate/tls/proxy/tls.key
{{- end }}
{{- if eq (include "quorate.mode" .) "mutual" }}
client-cert-auth: true
trusted-ca-file: /etc/quorate/tls/proxy/ca.crt
{{- end }}
{{- if and (eq (include "quorate.mode" .) "plaintext") (not .Values.auth.enabled) }}
{{- /* The members then serve every pod too. A service mesh's sidecar connects from within the pod. */}}
allow-remote-clients: true
allowed-users: "*"
{{- end }}
cert: /etc/quorate/tls/proxy/tls.crt
key: /etc/quorate/tls/proxy/tls.key
cacert: /etc/quorate/tls/proxy/ca.crt
{{- end }}
{{- if .Values.proxy.enabled }}
{{- $name := printf "%s-proxy" (include "quorate.name" .) }}
{{- $file := include "quorate.merged" (list (include "quorate.proxySettings" . | fromYaml) .Values.proxy.config "proxy.config") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "proxy") | nindent 2 }}
data: {{- include "quorate.earlierSettings" (list . "Deployment" $name (dict "proxy.yaml" $file)) | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "proxy") | nindent 2 }}
spec:
  replicas: {{ ternary 0 (int .Values.proxy.replicas) (eq (int .Values.size) 0) }}
  selector:
    matchLabels: {{- include "quorate.selector" (list . "proxy") | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.settingsMetadata" (list . "proxy" (dict "proxy.yaml" $file)) | nindent 6 }}
    spec:
      {{- include "quorate.pod" (list . dict) | nindent 6 }}
      {{- if and .Values.auth.enabled (ne (include "quorate.mode" .) "mutual") }}
      # During the upgrade that enables authentication, this proxy would refuse the clients that the old pods still serve.
      initContainers:
        - name: wait
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, ctl, wait, --auth, --timeout, 5m]
          env: {{- include "quorate.clientEnvironment" (list (include "quorate.endpoint" .) "proxy") | nindent 12 }}
          resources: {{ toJson .Values.proxy.resources }}
          volumeMounts: {{- include "quorate.secretMount" "proxy" | nindent 12 }}
      {{- end }}
      containers:
        - name: proxy
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, proxy, --config-file, /etc/quorate/proxy/proxy.yaml]
          ports:
            - {name: client, containerPort: 2379}
            - {name: metrics, containerPort: 2382}
          # No liveness probe: /health also fails when no member is available, which a restart does not fix.
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
          resources: {{ toJson .Values.proxy.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/proxy, readOnly: true}
            - {name: size, mountPath: /etc/quorate/size, readOnly: true}
            {{- include "quorate.secretMount" "proxy" | nindent 12 }}
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          downwardAPI:
            items:
              - path: proxy.yaml
                fieldRef: {fieldPath: "metadata.annotations['quorate/proxy.yaml']"}
        - name: size
          configMap: {name: {{ include "quorate.name" . }}-size}
        {{- include "quorate.secretVolume" (list . "proxy") | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "proxy") | nindent 2 }}
spec:
  selector: {{- include "quorate.selector" (list . "proxy") | nindent 4 }}
  ports:
    - {name: client, port: {{ include "quorate.port" . }}, targetPort: 2379}
{{- end }}
