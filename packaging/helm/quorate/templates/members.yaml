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
{{- $settings := dict "name" (printf "%s-%d" $name .) "host" (include "quorate.host" (list $ .)) "pods" $pods "root" $ | include "quorate.memberSettings" | fromYaml }}
{{- $_ := set $files (printf "member-%d.yaml" .) (include "quorate.merged" (list $settings $.Values.config "config")) }}
{{- end }}

{{- define "quorate.memberSettings" }}
name: {{ .name }}
data-dir: /var/lib/quorate/data
{{- $mode := include "quorate.mode" .root }}
listen-client-urls: https://0.0.0.0:2379{{ if eq $mode "plaintext" }},http://0.0.0.0:2379{{ end }}
listen-peer-urls: https://0.0.0.0:2380
listen-metrics-urls: http://0.0.0.0:2381
advertise-client-urls: {{ include "quorate.scheme" .root }}://{{ .host }}:2379
initial-advertise-peer-urls: https://{{ .host }}:2380
initial-cluster: {{ join "," .pods }}
stateful-set-size-file: /etc/quorate/size/size
stateful-set-bootstrap-file: /etc/quorate/size/bootstrap
require-auth: {{ not (not .root.Values.auth.enabled) }}
client-cert-optional: {{ ne $mode "mutual" }}
max-learners: 8
{{- if not (hasKey (.root.Values.config | default dict) "nospace-auto-compact") }}
nospace-auto-compact: true
{{- end }}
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
  {{- include "quorate.metadata" (list . "member") | nindent 2 }}
data: {{- include "quorate.earlierSettings" (list . "StatefulSet" $name $files) | nindent 2 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "member" (dict "quorate/alias" .Chart.Name)) | nindent 2 }}
spec:
  replicas: {{ include "quorate.replicas" . }}
  serviceName: {{ include "quorate.headless" . }}
  # No pod is ready before a quorum runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" (list . "member") | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.settingsMetadata" (list . "member" $files) | nindent 6 }}
    spec:
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" (list . "member") | fromYaml)) }}
      {{- $apart := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
      {{- if eq .Values.antiAffinity "required" }}
      {{- $apart = dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) }}
      {{- end }}
      {{- $pod := dict "affinity" (dict "podAntiAffinity" $apart) }}
      {{- /* The other pods get these from the namespace's default account. */}}
      {{- if and (include "quorate.record" .) (not .Values.serviceAccountName) }}
      {{- $_ := set $pod "pullSecrets" (lookup "v1" "ServiceAccount" .Release.Namespace "default").imagePullSecrets }}
      {{- end }}
      {{- include "quorate.pod" (list . $pod) | nindent 6 }}
      {{- with include "quorate.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      # Kubernetes copies the name here. Unless Helm manages this field too, a rollback keeps an account that it has deleted.
      serviceAccount: {{ quote . }}
      {{- end }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      containers:
        - name: member
          {{- include "quorate.container" . | nindent 10 }}
          command: [quorate, member, --config-file, "/etc/quorate/pods/$(POD_NAME)/member.yaml"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- include "quorate.clientEnvironment" (list (printf "https://$(POD_NAME).%s:2379" (include "quorate.domain" .)) "client") | nindent 12 }}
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
          # Passes only on a voter that has caught up, and that the other members have reached.
          readinessProbe:
            httpGet: {path: /podz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/pods, readOnly: true}
            - {name: size, mountPath: /etc/quorate/size, readOnly: true}
            - {name: bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true}
            {{- range list "peer" "server" "client" }}
            {{- include "quorate.secretMount" . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          downwardAPI:
            # A directory for each pod, which the commands take as --dir.
            items:
              {{- range $ordinals }}
              - path: {{ $name }}-{{ . }}/member.yaml
                fieldRef: {fieldPath: "metadata.annotations['quorate/member-{{ . }}.yaml']"}
              {{- end }}
        - name: size
          configMap: {name: {{ $name }}-size}
        - name: bootstrap
          projected:
            sources:
              - configMap: {name: {{ $name }}-restore-requested, optional: true}
              {{- if include "quorate.record" . }}
              - configMap: {name: kube-root-ca.crt, optional: true}
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              {{- end }}
        {{- range list "peer" "server" "client" }}
        {{- include "quorate.secretVolume" (list $ .) | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "quorate.memberClaim" . | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.headless" . }}
  {{- include "quorate.metadata" (list . "member") | nindent 2 }}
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
  {{- include "quorate.metadata" (list . "member" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "quorate.selector" (list . "member") | nindent 4 }}
  ports:
    - {name: client, port: {{ include "quorate.port" . }}, targetPort: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list . "member") | nindent 2 }}
spec:
  maxUnavailable: 1
  # A pod that waits must not block the drain of its node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "quorate.selector" (list . "member") | nindent 6 }}
