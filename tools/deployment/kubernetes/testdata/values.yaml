# The values of all test releases. The chart of the previous release must accept them too.
password: initial-password
busSecret: initial-bus-secret
# The last pods of an uninstalled release may wait this long.
stopWaitSeconds: 60
config: |
  cluster-node-timeout 5000
  log-segment-size 4mb
  total-memory 256mb
