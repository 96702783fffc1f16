{{- $name := include "quorate.name" . }}
{{- range list "force-new-cluster" "wal-dir" "pki-dir" }}
{{- if get ($.Values.config | default dict) . }}
{{- fail (printf "config.%s does not work in a StatefulSet: see docs/helm.md, also for the recovery from a lost quorum" .) }}
{{- end }}
{{- end }}
{{- /* Every possible pod is listed, so that the pods' specification does not depend on the size. */}}
{{- $ordinals := until 9 }}
{{- $pods := list }}
{{- range $ordinals }}
{{- $pods = append $pods (printf "%s-%d=https://%s:2380" $name . (include "quorate.host" (list $ .))) }}
{{- end }}
{{- $files := dict }}
{{- range $ordinals }}
{{- $settings := dict "name" (printf "%s-%d" $name .) "host" (include "quorate.host" (list $ .)) "pods" $pods | include "quorate.memberSettings" | fromYaml }}
{{- $_ := set $files (printf "member-%d.yaml" .) (include "quorate.merged" (list $settings $.Values.config "config")) }}
{{- end }}

{{- define "quorate.memberSettings" }}
name: {{ .name }}
data-dir: /var/lib/quorate/data
listen-client-urls: https://0.0.0.0:2379
listen-peer-urls: https://0.0.0.0:2380
listen-metrics-urls: http://0.0.0.0:2381
advertise-client-urls: https://{{ .host }}:2379
initial-advertise-peer-urls: https://{{ .host }}:2380
initial-cluster: {{ join "," .pods }}
stateful-set-size-file: /etc/quorate/size/size
max-learners: 8
client-transport-security:
  client-cert-auth: true
  cert-file: /etc/quorate/tls/server/tls.crt
  key-file: /etc/quorate/tls/server/tls.key
  trusted-ca-file: /etc/quorate/tls/server/ca.crt
peer-transport-security:
  client-cert-auth: true
  cert-file: /etc/quorate/tls/peer/tls.crt
  key-file: /etc/quorate/tls/peer/tls.key
  trusted-ca-file: /etc/quorate/tls/peer/ca.crt
  # DNS lags behind a new pod's address, and need not map it back to the pod's name. The peer CA identifies members.
  skip-client-san-verification: true
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "member") | nindent 4 }}
data: {{- toYaml $files | nindent 2 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "member") | nindent 4 }}
spec:
  replicas: {{ include "quorate.replicas" . }}
  serviceName: {{ $name }}-peers
  # No pod is ready before a quorum runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" (list . "member") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.selector" (list . "member") | nindent 8 }}
      annotations: {{ merge (dict "checksum/config" (toYaml $files | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" (list . "member") | fromYaml)) }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      containers:
        - name: member
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, member, --config-file, "/etc/quorate/pods/$(POD_NAME)/member.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- include "quorate.clientEnvironment" (printf "https://$(POD_NAME).%s:2379" (include "quorate.domain" .)) | nindent 12 }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Passes while the pod waits, and during a long start.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # Passes only on a voter that has caught up.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/pods, readOnly: true}
            - {name: size, mountPath: /etc/quorate/size, readOnly: true}
            {{- range list "peer" "server" "client" }}
            {{- include "quorate.secretMount" . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
            # A directory for each pod, which the commands take as --dir.
            items:
              {{- range $ordinals }}
              - {key: member-{{ . }}.yaml, path: {{ $name }}-{{ . }}/member.yaml}
              {{- end }}
        - name: size
          configMap: {name: {{ $name }}-size}
        {{- range list "peer" "server" "client" }}
        {{- include "quorate.secretVolume" (list $ .) | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "quorate.claim" .Values.storage | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "quorate.labels" (list . "member") | nindent 4 }}
spec:
  clusterIP: None
  # Pods must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" (list . "member") | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "member") | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "quorate.selector" (list . "member") | nindent 4 }}
  ports:
    - {name: client, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (list . "member") | nindent 4 }}
spec:
  maxUnavailable: 1
  # A pod that waits must not block the drain of its node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "quorate.selector" (list . "member") | nindent 6 }}
