# The number of shards, and of replicas per shard. An upgrade that changes them adds or removes nodes; see
# docs/guides/kubernetes.md. With two or more replicas, a write is acknowledged only when a replica has it.
# With one, that would block writes whenever a pod is down, so replication is asynchronous.
# Automatic failover needs at least three pods.
shards: 1
replicas: 2

# The image that "make packages" builds. The chart that it packages has that image's version as
# its tag. "docker load" also tags the image "latest".
image:
  repository: cairn
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Clients and replicas authenticate with the password. Only the nodes use the cluster bus secret.
# Set both, in quotes, or name an existing Secret with the keys "password" and "bus-secret".
password: ""
busSecret: ""
existingSecret: ""

storage:
  size: 10Gi # Kubernetes allows no change after the installation
  resize: "" # a larger size, to which the reconciler grows every volume
  className: "" # empty for the default StorageClass

# Pods are spread over hosts where possible. With zones: true they are also spread evenly over
# zones, and shards are formed from pods in different zones. That needs at least replicas + 1
# zones, and the label topology.kubernetes.io/zone on the pods (PodTopologyLabelsAdmission).
# No cluster is formed if a shard's zones cannot be confirmed, unless requireSeparateZones is false.
zones: false
requireSeparateZones: true

# How long a stopping pod waits for other voters and for the members of its shard to recover.
# The last running pod of a shard waits longer, for up to drainSeconds.
stopWaitSeconds: 300
# How long the cluster's DNS caches an answer. A primary stops only when its replicas are older than that.
dnsCacheSeconds: 30
# How long a pod that a scale-in has deleted keeps serving while it waits to be drained.
drainSeconds: 604800
updateStrategy:
  type: RollingUpdate # OnDelete restarts no pod until you delete it

# An existing ServiceAccount for the nodes, for example one that is bound to an IAM role for backups.
serviceAccountName: ""
rbac:
  create: true # if false, create the Roles and RoleBindings of templates/rbac.yaml yourself

# The Deployment RELEASE-reconciler, which forms, scales and repairs the cluster.
reconciler:
  paused: false # stops it, for example during a manual recovery
  flags: [] # for "cairn cluster reconcile", such as --keep-placement or --tolerance=100
  resources: {}
  affinity: {}
  podAnnotations: {}
  podLabels: {}

# Where the platform assigns user IDs, as OpenShift does, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# The name of a Secret with tls.crt, tls.key and ca.crt. If it is set, all connections use TLS.
tls:
  secretName: ""
  migration: "" # to enable TLS on a running release: listen, then prefer, then require

# Continuous backup: see docs/guides/backup.md. credentials is the name of a Secret whose keys are
# environment variables, such as AWS_ACCESS_KEY_ID. Running pods pick up a new access key.
backup:
  url: ""
  recipients: ""
  credentials: ""

# A backup to restore at installation. It is ignored once the cluster exists.
restore:
  url: ""
  at: "" # a backup's name or a time; empty for the latest state
  identity: "" # the name of a Secret that has the private key under "identity"
  credentials: "" # like backup.credentials, which is the default
  ttl: keep # or shift or none, as in "cairn restore"
  branch: "" # history IDs, separated by commas, if the backup has conflicts
  partial: false # omit function libraries that conflict between shards, as --partial does

# Serve metrics, and annotate the pods for Prometheus service discovery.
metrics:
  enabled: false
  port: 9121
  serviceMonitor: # for the Prometheus Operator, instead of the annotations
    enabled: false
    interval: ""
    labels: {}

# The Deployment and Service RELEASE-proxy, for clients that are not cluster-aware. Proxies share the
# nodes' image, password, tls, metrics, service account, security contexts, nodeSelector and tolerations.
proxy:
  enabled: false
  replicas: 2
  namespaces: {} # hash tags by ACL user, such as {sidekiq: jobs}
  splitTransactions: [] # ACL users whose transactions may be split by slot
  spillLimit: "" # disk space for long pipelines, in an emptyDir volume; the default is 1gb
  flags: [] # for "cairn proxy", such as --memory=1gb, --max-clients=5000 or --retry-for=30s
  resources: {} # a memory limit must exceed --memory, which defaults to 256mb
  affinity: {}
  podAnnotations: {}
  podLabels: {}

# The Deployment RELEASE-standby, which makes this release the standby of another cluster; see
# docs/guides/standby.md. It shares the nodes' image, password, tls, security contexts, nodeSelector and tolerations.
standby:
  of: "" # HOST:PORT of the other cluster. Keep it after a switchover
  credentials: "" # the name of a Secret with variables for that cluster, such as CAIRN_SOURCE_PASSWORD
  flags: [] # for "cairn standby run"
  resources: {}
  affinity: {}
  podAnnotations: {}
  podLabels: {}

# The time allowed for log replay at startup before the startup probe fails.
startSeconds: 3600

# Additional directives for cairn.conf.
config: |
  cluster-node-timeout 5000

clusterDomain: cluster.local
service:
  annotations: {}

# For all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""

# For the nodes. A node sizes itself to total-memory in config, or else to its memory limit, its
# memory request, or 1Gi.
resources: {}
affinity: {}
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
