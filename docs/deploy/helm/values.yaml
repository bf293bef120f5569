# The trio-sentinel image (README.md shows how to build it). It runs the sentinels, and an init container copies its
# runtime into each server's pod.
image:
  repository: registry.example.com/trio-sentinel-runtime
  tag: 0.4.0
  pullPolicy: IfNotPresent
# The official Valkey or Redis image, such as docker.io/library/redis. Change the tag to upgrade the servers.
serverImage:
  repository: docker.io/valkey/valkey
  tag: "9.1"
  pullPolicy: IfNotPresent
# By default the image's docker-entrypoint.sh with valkey-server, or with redis-server if the image is named redis.
serverCommand: []
imagePullSecrets: []

# available: the master never refuses a write, and a failover can lose the latest ones.
# durable: the master refuses writes rather than lose one that it has confirmed. It needs three servers.
# If this is empty, three servers or more run in durable mode, unless durability.enabled is false.
setup: ""

# The number of servers, including the master.
replicas: 3
# Stops all pods and keeps their volumes, for changes that cannot be rolled out one pod at a time.
stopped: false

# Additional lines for valkey.conf, such as "maxmemory 1gb". They override the chart's own. The replication buffers are
# sized from maxmemory, or else from half of resources.limits.memory.
configuration: ""

durability:
  # false is the same as "setup: available". Prefer setup.
  enabled: null
  # W, the number of replicas that must confirm a write in durable mode. Clients send WAIT with this number.
  # By default it is 2 with "setup: durable" and five servers or more, and otherwise 1.
  confirmations: null
  # always: confirmed writes survive a power failure of all nodes, and each waits for two fsyncs or more.
  # everysec: faster, but a power failure can lose the last confirmed writes.
  # By default "helm install" chooses always in durable mode, and "helm upgrade" keeps what is installed.
  # Argo CD and "helm template" cannot see that, and use everysec unless you set this.
  appendfsync: null

relay:
  # The master's Service holds each reply until W replicas have confirmed it, so clients need no WAIT (docs/relay.md).
  # By default it is enabled with "setup: durable". It needs durable mode, and Redis 7 or Valkey.
  enabled: null
  # The sentinels advertise the relay on a second port, 29379, so Sentinel-aware clients need no WAIT either.
  # By default a new release has it if it uses the relay, and "helm upgrade" keeps what is installed.
  # true also enables the relay.
  discovery: null

persistence:
  # A volume for each server, with "appendonly yes".
  enabled: true
  # Allow four times the size of the data.
  size: 8Gi
  # Empty for the cluster's default class.
  storageClass: ""
  accessModes: [ReadWriteOnce]

auth:
  enabled: true
  # false admits clients without a password. It is the step between no authentication and authentication.
  required: true
  # If empty, a password is generated at installation and kept across upgrades.
  password: ""
  # A second valid password, during a rotation.
  additionalPassword: ""
  # Your own Secret instead of those two values, and its keys. The second key is optional.
  existingSecret: ""
  existingSecretPasswordKey: password
  existingSecretAdditionalPasswordKey: additional-password
  # Further ACL users on the servers. For example:
  #   app: {permissions: "~app:* +@all -@dangerous"}
  # Each password is in usersExistingSecret under the user's name or passwordKey, or inline as password.
  # During a rotation the key NAME-additional, or additionalPassword, holds a second one.
  aclUsers: {}
  usersExistingSecret: ""

tls:
  # TLS on every connection.
  enabled: false
  # A further port of the master Service with TLS, such as 6380. It lets clients move to TLS before you enable it.
  extraPort: 0
  # A Secret with the certificate. The file names are those that cert-manager uses.
  existingSecret: ""
  certFilename: tls.crt
  certKeyFilename: tls.key
  certCAFilename: ca.crt
  # Whether clients must present a certificate.
  authClients: true

# The Service NAME-master.
service:
  type: ClusterIP
  port: 6379
  annotations: {}
  clusterIP: ""
  nodePort: 0
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  # These two apply to all Services.
  ipFamilyPolicy: ""
  ipFamilies: []
# The Service NAME-read is headless. This adds NAME-replicas, with the same endpoints behind one address.
replicaService:
  enabled: false
  type: ClusterIP
  annotations: {}

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {}
initResources:
  requests: {cpu: 50m, memory: 32Mi}
# Must cover the switchover (up to 20 s), the server's wait for its replicas (up to 10 s), and a final save or a first
# rewrite of the append-only file (about 15 s per GB). A pod that needs less stops sooner.
terminationGracePeriodSeconds: 600
# An update waits this long after a server is ready, because cluster DNS may return a pod's old address for 30 s.
minReadySeconds: 35

# Probes of the servers. customProbe replaces a probe entirely.
# A server may wait a long time for the sentinels or for a replica before it opens its port.
startupProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 86400, customProbe: {}}
# With a set-up or the relay, this tests serve instead of the server's port. failureThreshold is then raised, if
# necessary, to span a minute, and to give the sentinels time for two attempts at a switchover before the pod is killed.
livenessProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6, customProbe: {}}
# Passes when the data is loaded and a replica is in sync. Updates and evictions rely on it, so it cannot be disabled.
readinessProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3, customProbe: {}}

# Additions to the servers' pods.
extraEnv: []
extraContainers: []
extraInitContainers: []
extraVolumes: []
extraVolumeMounts: []

sentinel:
  replicas: 3
  # The master's name, which Sentinel-aware clients ask for.
  masterSet: mymaster
  quorum: 2
  downAfterMilliseconds: 5000
  # A master whose process has died is replaced after this time.
  crashAfterSeconds: 0.25
  # A master whose node or pod network is silent is replaced after this time, such as 0.5. So is one behind a network
  # outage of that length. A service mesh's sidecar hides the silence. 0 turns it off.
  hostAfterSeconds: 0
  # false promotes a replica without waiting 4 s for the old master to refuse writes. Confirmed writes stay safe.
  waitForFence: true
  failoverTimeout: 60000
  parallelSyncs: 1
  # A separate password for the sentinels, inline or from a Secret. By default they use that of the servers.
  password: ""
  additionalPassword: ""
  existingSecret: ""
  passwordKey: sentinel
  additionalPasswordKey: sentinel-additional
  # false lets anyone who reaches the sentinels query and control them without a password.
  authRequired: true
  # Additional lines for sentinel.conf and for sentinel.toml.
  configuration: ""
  extras: ""
  # Votes must survive a restart, so each sentinel always has a volume.
  persistence: {size: 100Mi, storageClass: ""}
  resources:
    requests: {cpu: 50m, memory: 96Mi}
    limits: {memory: 256Mi}
  startupProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 150, customProbe: {}}
  livenessProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6, customProbe: {}}
  readinessProbe: {enabled: true, initialDelaySeconds: 0, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3, customProbe: {}}
  extraEnv: []
  extraContainers: []
  extraInitContainers: []
  extraVolumes: []
  extraVolumeMounts: []

metrics:
  # Publishes the sentinels' HTTP port, with /metrics, in their Service. It requires a password.
  enabled: false
  port: 8080
  # redis_exporter next to each server.
  exporter:
    enabled: false
    image: {repository: ghcr.io/oliver006/redis_exporter, tag: v1.88.0, pullPolicy: IfNotPresent}
    port: 9121
    args: []
    extraEnv: []
    resources: {}
  # These two need the Prometheus Operator. Your rules are added to the chart's own alerts.
  serviceMonitor: {enabled: false, interval: 30s, labels: {}}
  prometheusRule: {enabled: false, labels: {}, rules: []}

# At most one server and one sentinel are evicted at a time.
podDisruptionBudget: {enabled: true}

networkPolicy:
  enabled: false
  # false admits only pods with the label NAME-client: "true".
  allowExternal: true

# Of the sentinels. The servers do not use the Kubernetes API.
serviceAccount: {annotations: {}}

# The remaining values apply to both servers and sentinels.

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# soft prefers a separate node for each pod, and hard requires one.
podAntiAffinityPreset: soft
# Replaces the preset.
affinity: {}
# Without a labelSelector, a constraint spreads the servers and the sentinels separately.
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Labels on every object.
commonLabels: {}

clusterDomain: cluster.local
fullnameOverride: ""
