# The defaults of chart 1.1, which "helm upgrade --reuse-values" keeps in place of the current ones.
shards: 1
replicas: 2
scaleFrom: 0
image:
  repository: cairn
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []
password: ""
busSecret: ""
storage:
  size: 10Gi
  className: ""
zones: false
requireSeparateZones: true
stopWaitSeconds: 300
updateStrategy:
  type: RollingUpdate
serviceAccountName: ""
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
tls:
  secretName: ""
backup:
  url: ""
  recipients: ""
  credentials: ""
metrics:
  enabled: false
  port: 9121
startSeconds: 3600
config: |
  cluster-node-timeout 5000
clusterDomain: cluster.local
resources: {}
nodeSelector: {}
tolerations: []
