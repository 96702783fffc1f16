# docs/helm.md is the manual.

# The number of members, from 1 to 9. Zero stops all pods and keeps the members.
size: 3
# The number of pods, if it has to exceed the size while members leave.
replicas: null

# Objects are named RELEASE-quorate by default. An upgrade cannot change their names.
nameOverride: ""
fullnameOverride: ""
# For all objects. Pods get the labels too.
commonLabels: {}
commonAnnotations: {}
# Values in this chart's section that belong to a parent chart, such as [prefix, auth.tls]. They have no effect here.
parentValues: []

image:
  # Replaces the repository's host. global.imageRegistry takes precedence.
  registry: ""
  repository: localhost/quorate
  # The chart's appVersion by default.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# An upgrade cannot change it.
clusterDomain: cluster.local

# Further keys of member.yaml, such as auto-compaction-retention: 1h.
config: {}

# Kubernetes does not let an upgrade change these.
storage:
  size: 8Gi
  # If null, global.defaultStorageClass or the cluster's default.
  className: null

resources:
  requests: {cpu: 100m, memory: 256Mi}

# "preferred" spreads the members over nodes if it can; "required" never puts two on one.
antiAffinity: preferred
topologySpreadConstraints: []

# For all pods.
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
# For all pods except those of Jobs, which an injected sidecar would keep from completing.
podAnnotations: {}

# For all pods. On OpenShift, the chart omits these three IDs.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

service:
  type: ClusterIP
  port: 2379
  annotations: {}
  # Ends the name of the headless Service. An upgrade cannot change it.
  headlessSuffix: peers

tls:
  # What clients need: "mutual" (TLS and a certificate), "password" (TLS and auth.enabled) or "plaintext". Peers always use mTLS.
  mode: mutual
  # Have cert-manager issue the certificates. Use this or existing Secrets under helm template, as with Argo CD.
  certManager: false
  # Existing Secrets with tls.crt, tls.key and ca.crt. The chart creates those that are not named.
  # Name serverSecret, clientSecret and, with the proxy, proxySecret together, because they share a CA.
  peerSecret: ""
  serverSecret: ""
  clientSecret: ""
  proxySecret: ""
  # For the certificates that the chart creates.
  days: 3650
  # DNS names and IP addresses, such as those of a load balancer.
  extraNames: []

auth:
  enabled: false
  # For example: {name: app, passwordSecret: app-password, read: [/shared/], readwrite: [/app/]}
  # The Secret's key is "password". A user without one is identified by the common name of its certificate.
  users: []
  # Of the Job that creates the users. By default, small requests and the members' limits.
  resources: {}

proxy:
  enabled: false
  replicas: 2
  # Further keys of proxy.yaml.
  config: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}

backup:
  enabled: false
  # Further keys of backup.yaml, such as to: s3://BUCKET/PREFIX.
  config: {}
  # Holds the backups, or with S3 the files that await their upload. It outlives the release.
  storage:
    size: 20Gi
    className: null
  # These also apply to a restore.
  envFrom: []
  serviceAccountName: ""
  resources:
    requests: {cpu: 50m, memory: 128Mi}

# An existing account for the members, in place of the one that the chart creates.
serviceAccountName: ""

bootstrap:
  # Let the members record their cluster in a ConfigMap, so that they wait after a loss of all volumes. This creates a Role.
  record: true
  # Each new value, such as today's date, lets pods that wait bootstrap an empty cluster once.
  empty: ""

# If all pods are empty, they start from this backup or not at all.
restore:
  # An s3:// or file:// URL of backups, or the path of a snapshot file.
  from: ""
  # Each new value, such as today's date, permits one restore. Without it, each new from or args does.
  id: ""
  # Such as [--at, "2026-12-18T03:40Z"].
  args: []
  # Mounted at /restore, such as {persistentVolumeClaim: {claimName: quorate-backup}}.
  volume: {}
  # Those of the members by default.
  resources: {}

# Objects of the Prometheus Operator.
monitoring:
  podMonitor: false
  # The rules cover all releases, so enable them in one.
  prometheusRule: false
  labels: {}
