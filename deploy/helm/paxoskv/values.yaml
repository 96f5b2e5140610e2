# The image of docker/Dockerfile, in a registry that your cluster pulls from.
image:
  repository: paxoskv
  tag: "17"
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Three to nine pods.  The first three form the cluster.
replicas: 3
# The cluster's nodes follow that number, also after kubectl scale.  The pods get a service account that may read it.
# Otherwise `members COUNT` changes the nodes: docs/operating/kubernetes.md.
followReplicas: true

# What nodes compare when they connect; the release's name if empty.
clusterName: ""
# The superuser, and the database that the store lives in.
user: postgres
database: postgres

# The superuser's password and the nodes' shared secret.  Made at random, or taken from here, and never changed or deleted by
# the chart; or in a Secret of your own with the keys `password` and `nodes`.  Whoever renders the chart without asking the
# cluster (helm template, Argo CD) names one of his own.
secret:
  existing: ""
  password: ""
  nodes: ""

# Between the nodes, and for clients.  Without a Secret each node makes a certificate of its own, and the shared secret proves
# who it is.  A Secret has tls.crt, tls.key and ca.crt, as cert-manager writes them, for *.NAME-nodes.NAMESPACE.svc
tls:
  mode: require
  secret: ""

# Settings of paxoskv without their prefix (commit_timeout: 10s), and of PostgreSQL (work_mem: 16MB).  null takes one back.
settings: {}
postgresql: {}
# A ConfigMap or Secret with scripts for the first start, as in the official image.
initConfigMap: ""
initSecret: ""

# A member whose volumes are gone comes back with empty ones when the old ones were silent for that long.
replaceLostAfter: 10 minutes

# The log is synced with each write, and wants a fast disk.  storageClass: "" is the cluster's default.
storage:
  data:
    size: 10Gi
    storageClass: ""
  log:
    size: 5Gi
    storageClass: ""

# required: never two nodes on one machine, whose loss would be that of a majority.  preferred: for trying out on fewer.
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

# A pod that is to stop waits that long for the others to be well without it.
patience: 120

service:
  type: ClusterIP
  port: 5432
  annotations: {}

# Lets only the nodes reach the nodes' port, and everybody PostgreSQL's.
networkPolicy: true

podAnnotations: {}
podLabels: {}
