# docs/helm.md is the manual.

# The number of members, from 1 to 9. Zero stops all pods and keeps the members.
size: 3
# The number of pods, if it has to exceed the size while members leave.
replicas: null

image:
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
  # The cluster's default class if null.
  className: null

resources:
  requests: {cpu: 100m, memory: 256Mi}

# "preferred" spreads the members over nodes if it can; "required" never puts two on one.
antiAffinity: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}

# For all pods. On OpenShift, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

service:
  type: ClusterIP
  annotations: {}

tls:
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

# With size 0: fills the first member's volume from a backup.
restore:
  # An s3:// or file:// URL of backups, or the path of a snapshot file.
  from: ""
  # Such as [--at, "2026-12-18T03:40Z"].
  args: []
  # Mounted at /restore, such as {persistentVolumeClaim: {claimName: quorate-backup}}.
  volume: {}

# Objects of the Prometheus Operator.
monitoring:
  podMonitor: false
  # The rules cover all releases, so enable them in one.
  prometheusRule: false
  labels: {}
