# For templates/validation.yaml, because a schema's errors cannot give advice, and a template cannot read the schema.
known:
  "": [
    global, enabled, size, replicas, nameOverride, fullnameOverride, commonLabels, commonAnnotations, parentValues, image, clusterDomain,
    config, storage, resources, antiAffinity, nodeAffinity, nodeSelector, tolerations, topologySpreadConstraints, priorityClassName,
    podLabels, podAnnotations, podSecurityContext, service, tls, auth, proxy, backup, serviceAccountName, bootstrap, restore, monitoring]
  image.: [registry, repository, tag, pullPolicy, pullSecrets]
  service.: [type, port, annotations, headlessSuffix]
  auth.: [enabled, users, resources]

# For the values of Bitnami's etcd chart.
advice:
  affinity: use nodeAffinity and antiAffinity
  auth.client: use tls.mode, tls.serverSecret and tls.clientSecret
  auth.peer: peers always use mTLS; for your own certificate, use tls.peerSecret
  auth.rbac: use auth.enabled and auth.users
  auth.tls: use tls.mode
  auth.token: use config.auth-token-ttl
  autoCompactionMode: use config.auto-compaction-mode
  autoCompactionRetention: use config.auto-compaction-retention
  configuration: use config
  containerSecurityContext: use podSecurityContext
  defrag: use config.auto-defrag-after
  disasterRecovery: use backup.enabled and restore.from
  existingConfigmap: use config
  extraEnvVars: use config, such as config.quota-backend-bytes for ETCD_QUOTA_BACKEND_BYTES
  image.digest: use image.tag, as TAG@DIGEST
  initialClusterState: the members bootstrap and join by themselves
  livenessProbe: the probes are fixed
  logLevel: use config.log-level
  metrics: use monitoring.podMonitor and monitoring.prometheusRule
  nodeAffinityPreset: use nodeAffinity
  pdb: there always is a disruption budget
  persistence: use storage.size and storage.className
  podAntiAffinityPreset: use antiAffinity
  readinessProbe: the probes are fixed
  replicaCount: use size
  resourcesPreset: use resources
  service.peerPort: the peer port is 2380
  service.ports: use service.port
  serviceAccount: use serviceAccountName
  startFromSnapshot: use restore.from and restore.volume
  startupProbe: the probes are fixed
  volumePermissions: use podSecurityContext.fsGroup
