# The number of shards, and of replicas per shard. An upgrade that changes them adds or removes nodes; see
# docs/guides/kubernetes.md. With two or more replicas, a write is acknowledged only when a replica has it.
# With one, that would block writes whenever a pod is down, so replication is asynchronous.
shards: 1
replicas: 2
# The number of pods before this upgrade. 0 reads it from the StatefulSet, which "helm template" cannot do.
scaleFrom: 0

# The image that "make packages" builds. The chart that it packages has that image's version as
# its tag. "docker load" also tags the image "latest".
image:
  repository: cairn
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Both are required. Clients and replicas authenticate with the password. Only the nodes use the
# cluster bus secret.
password: ""
busSecret: ""

storage:
  size: 10Gi
  className: "" # empty for the default StorageClass

# Pods are spread over hosts where possible. With zones: true they are also spread evenly over
# zones, and shards are formed from pods in different zones. That needs at least replicas + 1
# zones, and the label topology.kubernetes.io/zone on the pods (PodTopologyLabelsAdmission).
# The installation fails if a shard's zones cannot be confirmed, unless requireSeparateZones is false.
zones: false
requireSeparateZones: true

# How long a stopping pod waits for other voters and for the members of its shard to recover.
stopWaitSeconds: 300
updateStrategy:
  type: RollingUpdate # OnDelete restarts no pod until you delete it

# An existing ServiceAccount, for example one that is bound to an IAM role for backups.
serviceAccountName: ""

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

# Continuous backup: see docs/guides/backup.md. credentials is the name of a Secret whose keys are
# environment variables, such as AWS_ACCESS_KEY_ID.
backup:
  url: ""
  recipients: ""
  credentials: ""

# Serve metrics, and annotate the pods for Prometheus service discovery.
metrics:
  enabled: false
  port: 9121

# The Deployment and Service RELEASE-proxy, for clients that are not cluster-aware. Proxies share the
# nodes' image, password, tls, metrics, service account, security contexts, nodeSelector and tolerations.
proxy:
  enabled: false
  replicas: 2
  flags: [] # for "cairn proxy", such as --memory=1gb, --max-clients=5000 or --retry-for=30s
  resources: {} # a memory limit must exceed --memory, which defaults to 256mb

# The time allowed for log replay at startup before the startup probe fails.
startSeconds: 3600

# Additional directives for cairn.conf.
config: |
  cluster-node-timeout 5000

clusterDomain: cluster.local
resources: {}
nodeSelector: {}
tolerations: []
