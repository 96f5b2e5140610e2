# One node of a paxoskv cluster of three.  Make two more of it, with 2 and 3 for kv-1 and its node_id.  Before that, make the
# secret and the certificate that all three have:
#
#   openssl req -x509 -newkey rsa:3072 -nodes -days 3650 -subj /CN=kv -keyout tls.key -out tls.crt \
#     -addext subjectAltName=DNS:kv-1-node,DNS:kv-2-node,DNS:kv-3-node
#   kubectl create secret generic paxoskv --from-literal=nodes="$(openssl rand -hex 32)" --from-file=tls.crt --from-file=tls.key
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: kv-1
spec:
  # A standby of a node can't take its place: the other two nodes do.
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
      # Not the operator's certificates: each Cluster has a CA of its own, so the nodes would refuse each other.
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
# Its address for the other nodes, who have to find it before it is ready.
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
