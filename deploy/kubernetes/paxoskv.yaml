# A three-node paxoskv cluster; see docs/operating/kubernetes.md.  deploy/kubernetes/make generates this file from the Helm
# chart, so make permanent changes there.
#
# First push the image to a registry, and set its name below.  Create the Secret only once, and never regenerate it:
#
#   kubectl create secret generic paxoskv --from-literal=password="$(openssl rand -hex 16)" \
#     --from-literal=nodes="$(openssl rand -hex 32)"
#   kubectl apply -f deploy/kubernetes/paxoskv.yaml
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: paxoskv
      app.kubernetes.io/instance: "paxoskv"
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: postgresql
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: paxoskv
              app.kubernetes.io/instance: "paxoskv"
      ports:
        - port: nodes
---
# A drain evicts only one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: paxoskv
      app.kubernetes.io/instance: "paxoskv"
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
---
# The pods may read the StatefulSet's replica count.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [paxoskv]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: paxoskv
subjects:
  - kind: ServiceAccount
    name: paxoskv
---
# For clients: routes to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
  ports:
    - name: postgresql
      port: 5432
      targetPort: postgresql
---
# For the nodes, which must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: paxoskv-nodes
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
  ports:
    - name: nodes
      port: 7432
      targetPort: nodes
    - name: postgresql
      port: 5432
      targetPort: postgresql
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: paxoskv
  labels:
    app.kubernetes.io/name: paxoskv
    app.kubernetes.io/instance: "paxoskv"
spec:
  serviceName: paxoskv-nodes
  replicas: 3
  # No node is ready until a majority is running, so the pods must start in parallel, including after a full outage.
  podManagementPolicy: Parallel
  # Updates still replace one pod at a time.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: paxoskv
      app.kubernetes.io/instance: "paxoskv"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: paxoskv
        app.kubernetes.io/instance: "paxoskv"
    spec:
      serviceAccountName: paxoskv
      automountServiceAccountToken: true
      # Service links would add PAXOSKV_... variables, which the entrypoint would mistake for settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 240
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: paxoskv
                  app.kubernetes.io/instance: "paxoskv"
      topologySpreadConstraints:
        -
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: paxoskv
              app.kubernetes.io/instance: "paxoskv"
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: postgresql
          image: "paxoskv:17"
          imagePullPolicy: IfNotPresent
          args:
            - postgres
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: PGDATA
              value: /var/lib/postgresql/data/pgdata
            - name: POSTGRES_USER
              value: "postgres"
            - name: POSTGRES_DB
              value: "postgres"
            - name: POSTGRES_PASSWORD_FILE
              value: /run/secrets/paxoskv/password
            - name: PAXOSKV_SECRET_FILE
              value: /run/secrets/paxoskv/nodes
            - name: PAXOSKV_CLUSTER_NAME
              value: "paxoskv"
            - name: PAXOSKV_NODE_ID
              value: ordinal
            # The initial members.  Scaling does not change this list.
            - name: PAXOSKV_PEERS
              value: 1=paxoskv-0.paxoskv-nodes.$(NAMESPACE).svc:7432,2=paxoskv-1.paxoskv-nodes.$(NAMESPACE).svc:7432,3=paxoskv-2.paxoskv-nodes.$(NAMESPACE).svc:7432
            # A server with empty volumes looks for an existing cluster at these addresses.  These pods are always members, and the
            # names match their certificates.
            - name: PAXOSKV_JOIN
              value: paxoskv-0.paxoskv-nodes.$(NAMESPACE).svc:7432,paxoskv-1.paxoskv-nodes.$(NAMESPACE).svc:7432,paxoskv-2.paxoskv-nodes.$(NAMESPACE).svc:7432
            - name: PAXOSKV_REPLACE_LOST_AFTER
              value: "10 minutes"
            - name: PAXOSKV_STATEFULSET
              value: paxoskv
            - name: PAXOSKV_TLS
              value: "require"
          ports:
            - name: postgresql
              containerPort: 5432
            - name: nodes
              containerPort: 7432
          # The first start initializes the database, and a later one may need a long crash recovery.
          startupProbe:
            exec:
              command: [health, live]
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 360
          # A node that cannot reach a majority is unready but still live: restarting it would only prolong the outage.
          readinessProbe:
            exec:
              command: [health, ready]
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 2
          livenessProbe:
            exec:
              command: [health, live]
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          lifecycle:
            # On a scale-down, the pod leaves the cluster first.  Otherwise it waits until the others have a majority without it.
            # It then hands over the primary and drains its connections.  A leader transfers leadership as the server shuts down.
            preStop:
              exec:
                command: [members, spare, "120", "60"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/postgresql/data
            - name: log
              mountPath: /var/lib/paxoskv
            - name: run
              mountPath: /run/postgresql
            - name: tmp
              mountPath: /tmp
            - name: shm
              mountPath: /dev/shm
            - name: secret
              mountPath: /run/secrets/paxoskv
              readOnly: true
      volumes:
        - name: run
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: shm
          emptyDir:
            medium: Memory
        - name: secret
          secret:
            secretName: "paxoskv"
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
    - metadata:
        name: log
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 5Gi
