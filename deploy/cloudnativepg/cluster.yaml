# One node of a three-node paxoskv cluster.  Make two copies, with the names kv-2 and kv-3 and the node IDs 2 and 3.  First
# create the secret and the certificate that all three share:
#
#   openssl req -x509 -newkey rsa:3072 -nodes -days 3650 -subj /CN=kv -keyout tls.key -out tls.crt \
#     -addext subjectAltName=DNS:kv-1-node,DNS:kv-2-node,DNS:kv-3-node
#   kubectl create secret generic paxoskv --from-literal=nodes="$(openssl rand -hex 32)" --from-file=tls.crt --from-file=tls.key
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: kv-1
spec:
  # A standby cannot take over as a paxoskv node.  The other two nodes provide the redundancy.
  instances: 1
  imageName: YOUR-POSTGRESQL-18-IMAGE
  storage:
    size: 10Gi
  projectedVolumeTemplate:
    defaultMode: 0440
    sources:
      - secret:
          name: paxoskv
  postgresql:
    extensions:
      - name: paxoskv
        image:
          reference: YOUR-REGISTRY/paxoskv-extension:18
        ld_library_path: [system]
    shared_preload_libraries: [paxoskv]
    parameters:
      paxoskv.node_id: "1"
      paxoskv.peers: 1=kv-1-node:7432,2=kv-2-node:7432,3=kv-3-node:7432
      paxoskv.listen: "*:7432"
      paxoskv.database: app
      paxoskv.secret_file: /projected/nodes
      paxoskv.tls: require
      # Do not use the operator's certificates: each Cluster has its own CA, so the nodes would reject each other.
      paxoskv.tls_cert_file: /projected/tls.crt
      paxoskv.tls_key_file: /projected/tls.key
      paxoskv.tls_ca_file: /projected/tls.crt
  affinity:
    additionalPodAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              paxoskv: kv
  inheritedMetadata:
    labels:
      paxoskv: kv
---
# The address for the other nodes, which must reach this one before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: kv-1-node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    cnpg.io/cluster: kv-1
  ports:
    - name: nodes
      port: 7432
---
apiVersion: postgresql.cnpg.io/v1
kind: Database
metadata:
  name: kv-1-app
spec:
  name: app
  owner: app
  cluster:
    name: kv-1
  extensions:
    - name: paxoskv
