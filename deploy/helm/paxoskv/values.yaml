# The image built from docker/Dockerfile, in a registry that your Kubernetes cluster can pull from.
image:
  repository: paxoskv
  tag: "17"
  pullPolicy: IfNotPresent
imagePullSecrets: []

# If true, the whole server is replicated, with all its databases and roles; see docs/operating/kubernetes.md.  This cannot be changed
# after the installation, or combined with shards or archive.enabled.
physical: false

# The number of voting pods, from three to nine.  The first three form the cluster.
replicas: 3
# Additional pods that serve all calls but do not vote.  There can be nine pods in all.
readReplicas: 0
# If true, membership follows the replica count, even after kubectl scale, and the pods get a service account to read it.
# If false, change the membership with `members COUNT`; see docs/operating/kubernetes.md.
followReplicas: true

# The number of shards, named a, b, and so on.  Each is a cluster with all the pods above, and most stores need only one.  Before you
# lower it, remove the shard; see docs/operating/kubernetes.md.
shards: 1
# If false, new shards stay separate, empty clusters, as a restore requires.
joinShards: true

# If enabled, each pod takes its zone from a label of its machine, for paxoskv.zones and its alert.  This creates a ClusterRole
# that may get nodes.
zones:
  enabled: false
  label: topology.kubernetes.io/zone
  # The leader and the primary return to this zone.  If empty, preferences are left as they are.
  preferred: ""

# Nodes accept only peers with the same cluster name.  Defaults to the release name.
clusterName: ""
# The superuser name, and the database that holds the store.
user: postgres
database: postgres

# The superuser password and the nodes' shared secret.  The chart creates a Secret from these values, or from random ones if
# they are empty, and never changes or deletes it.  To use your own Secret, with the keys `password` and `nodes`, set
# `existing`.  Do so if the chart is rendered without access to the cluster (helm template, Argo CD).
# With several shards, the key `shards` is the password with which they connect to each other.
secret:
  existing: ""
  password: ""
  nodes: ""
  shards: ""

# TLS between nodes and for clients.  By default, nodes use self-signed certificates and authenticate by the shared secret.
# To use a CA, name a Secret with tls.crt, tls.key and ca.crt (cert-manager's format), issued for *.NAME-nodes.NAMESPACE.svc.
# Further shards need their names too: *.NAME-b-nodes.NAMESPACE.svc, and so on.
tls:
  mode: require
  secret: ""

# paxoskv settings without their prefix (commit_timeout: 10s), and PostgreSQL settings (work_mem: 16MB).  null removes one.
# In physical mode, all roles except superusers work through any pod.  To choose the roles, list them (relay_roles: "app, +web").
settings: {}
postgresql: {}
# A ConfigMap or Secret with initialization scripts, as in the official PostgreSQL image.
initConfigMap: ""
initSecret: ""

# A pod that has lost its volumes replaces its old member once that member has been unreachable for this long.
replaceLostAfter: 10 minutes

# Every write waits for an fsync of the log, so give it a fast disk.  An empty storageClass selects the default class.
storage:
  data:
    size: 10Gi
    storageClass: ""
  log:
    size: 5Gi
    storageClass: ""
  # Used only if archive.enabled is true.
  archive:
    size: 50Gi
    storageClass: ""

# Continuous archiving, by one pod for each shard, with a volume of its own; see docs/operating/backup.md.
archive:
  enabled: false
  # The time between base backups, and how far back a restore must be possible.
  backupEvery: 1d
  retain: 7d
  # A PersistentVolumeClaim to use instead of creating one.  Shard b uses this name with the suffix -b, and so on.
  existingClaim: ""
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# required: one pod per machine, so that a single machine failure cannot take out a majority.
# preferred: pods may share a machine, for test clusters.
antiAffinity: required
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
priorityClassName: ""

resources:
  requests:
    cpu: 250m
    memory: 512Mi
  limits:
    memory: 1Gi

# How many seconds a terminating pod waits for the other nodes to have a healthy majority without it.
patience: 120

# In physical mode, how many seconds it then waits for the application to close its connections to it.
# If this exceeds the pool's maximum connection lifetime, no connection is broken.
drainSeconds: 60

service:
  type: ClusterIP
  port: 5432
  annotations: {}

# Restricts the peer port to the cluster's own pods.  The PostgreSQL port stays open to all.
networkPolicy: true

podAnnotations: {}
podLabels: {}
