{{- $tls := .Values.tls.mode | toString | replace "false" "off" }}
{{- $pods := add .Values.replicas .Values.readReplicas }}
{{- if gt $pods 9 }}
{{- fail "replicas and readReplicas can add up to at most 9" }}
{{- end }}
{{- if and .Values.zones.preferred (not .Values.zones.enabled) }}
{{- fail "zones.preferred requires zones.enabled=true" }}
{{- end }}
{{- $hasAccount := or .Values.followReplicas .Values.zones.enabled }}
{{- $isSharded := gt (int .Values.shards) 1 }}
{{- if and .Values.physical $isSharded }}
{{- fail "physical mode does not support shards: set shards=1" }}
{{- end }}
{{- if and .Values.physical .Values.archive.enabled }}
{{- fail "physical mode does not support archive.enabled: use pgBackRest, as in docs/operating/kubernetes.md" }}
{{- end }}
{{- if .Release.IsUpgrade }}
{{- include "paxoskv.refuseToDropShards" . }}
{{- end }}
{{- range $shard := include "paxoskv.shards" . | splitList " " }}
{{- with dict "Values" $.Values "Release" $.Release "shard" $shard }}
{{- $context := . }}
{{- $name := include "paxoskv.name" . }}
{{- $clusterName := .Values.clusterName | default .Release.Name }}
{{- if ne $shard "a" }}
{{- $clusterName = printf "%s-%s" (trunc 61 $clusterName) $shard }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $pods }}
  # No node is ready until a majority is running, so the pods must start in parallel, including after a full outage.
  podManagementPolicy: Parallel
  # Updates still replace one pod at a time.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "paxoskv.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paxoskv.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- if $hasAccount }}
      serviceAccountName: {{ $name }}
      {{- end }}
      automountServiceAccountToken: {{ $hasAccount }}
      # Service links would add PAXOSKV_... variables, which the entrypoint would mistake for settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.patience .Values.drainSeconds 60 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "paxoskv.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "paxoskv.selector" . | nindent 20 }}
          {{- end }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- toYaml . | nindent 10 }}
          {{- if not .labelSelector }}
          labelSelector:
            matchLabels:
              {{- include "paxoskv.selector" $context | nindent 14 }}
          {{- end }}
        {{- end }}
      {{- end }}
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
          image: {{ printf "%s:%s" .Values.image.repository (include "paxoskv.text" .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - postgres
            {{- if .Values.tls.secret }}
            - -c
            - ssl=on
            - -c
            - ssl_cert_file=/run/secrets/tls/tls.crt
            - -c
            - ssl_key_file=/run/secrets/tls/tls.key
            {{- end }}
            {{- range $key, $value := .Values.postgresql }}
            {{- if not (kindIs "invalid" $value) }}
            - -c
            - {{ printf "%s=%s" $key (include "paxoskv.text" $value) | quote }}
            {{- end }}
            {{- end }}
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: PGDATA
              value: /var/lib/postgresql/data/pgdata
            - name: POSTGRES_USER
              value: {{ include "paxoskv.text" .Values.user | quote }}
            - name: POSTGRES_DB
              value: {{ include "paxoskv.text" .Values.database | quote }}
            - name: POSTGRES_PASSWORD_FILE
              value: /run/secrets/paxoskv/password
            - name: PAXOSKV_SECRET_FILE
              value: /run/secrets/paxoskv/nodes
            - name: PAXOSKV_CLUSTER_NAME
              value: {{ include "paxoskv.text" $clusterName | quote }}
            - name: PAXOSKV_NODE_ID
              value: ordinal
            # The initial members.  Scaling does not change this list.
            - name: PAXOSKV_PEERS
              value: 1={{ include "paxoskv.address" (dict "root" . "ordinal" 0) }},2={{ include "paxoskv.address" (dict "root" . "ordinal" 1) }},3={{ include "paxoskv.address" (dict "root" . "ordinal" 2) }}
            # A server with empty volumes looks for an existing cluster at these addresses.  These pods are always members, and the
            # names match their certificates.
            - name: PAXOSKV_JOIN
              value: {{ include "paxoskv.address" (dict "root" . "ordinal" 0) }},{{ include "paxoskv.address" (dict "root" . "ordinal" 1) }},{{ include "paxoskv.address" (dict "root" . "ordinal" 2) }}
            - name: PAXOSKV_REPLACE_LOST_AFTER
              value: {{ include "paxoskv.text" .Values.replaceLostAfter | quote }}
            {{- if .Values.physical }}
            - name: PAXOSKV_PHYSICAL
              value: "on"
            {{- end }}
            {{- if .Values.followReplicas }}
            - name: PAXOSKV_STATEFULSET
              value: {{ $name }}
            {{- end }}
            {{- if .Values.readReplicas }}
            - name: PAXOSKV_VOTERS
              value: {{ .Values.replicas | quote }}
            {{- end }}
            {{- if .Values.zones.enabled }}
            - name: PAXOSKV_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: PAXOSKV_ZONE_LABEL
              value: {{ .Values.zones.label | quote }}
            - name: PAXOSKV_PREFERRED_ZONE
              value: {{ include "paxoskv.text" .Values.zones.preferred | quote }}
            {{- end }}
            {{- if $isSharded }}
            - name: PAXOSKV_SHARD
              value: {{ include "paxoskv.shardHosts" . }}
            {{- if ne $shard "a" }}
            - name: PAXOSKV_FIRST_SHARD
              {{- if eq (toString .Values.joinShards) "false" }}
              value: ""
              {{- else }}
              value: {{ include "paxoskv.shardHosts" (dict "Release" .Release "shard" "a") }}
              {{- end }}
            {{- end }}
            - name: PAXOSKV_SHARD_PASSWORD_FILE
              value: /run/secrets/shards/shards
            {{- if kindIs "invalid" (.Values.settings | default dict).shard_conninfo }}
            - name: PAXOSKV_SHARD_CONNINFO
              value: {{ include "paxoskv.shardConninfo" . | quote }}
            {{- end }}
            {{- end }}
            - name: PAXOSKV_TLS
              value: {{ $tls | quote }}
            {{- if .Values.tls.secret }}
            - name: PAXOSKV_TLS_CERT_FILE
              value: /run/secrets/tls/tls.crt
            - name: PAXOSKV_TLS_KEY_FILE
              value: /run/secrets/tls/tls.key
            - name: PAXOSKV_TLS_CA_FILE
              value: /run/secrets/tls/ca.crt
            {{- end }}
            {{- range $key, $value := .Values.settings }}
            {{- if not (kindIs "invalid" $value) }}
            - name: PAXOSKV_{{ upper $key }}
              value: {{ include "paxoskv.text" $value | quote }}
            {{- end }}
            {{- end }}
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
                command: [members, spare, "{{ .Values.patience }}", "{{ .Values.drainSeconds | int }}"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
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
            {{- if $isSharded }}
            - name: shards
              mountPath: /run/secrets/shards
              readOnly: true
            {{- end }}
            {{- if .Values.tls.secret }}
            - name: tls
              mountPath: /run/secrets/tls
              readOnly: true
            {{- end }}
            {{- if or .Values.initConfigMap .Values.initSecret }}
            - name: init
              mountPath: /docker-entrypoint-initdb.d
              readOnly: true
            {{- end }}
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
            secretName: {{ include "paxoskv.secret" . | quote }}
            defaultMode: 0440
        {{- if $isSharded }}
        - name: shards
          secret:
            secretName: {{ .Values.secret.existing | default (printf "%s-shards" (include "paxoskv.storeName" .)) | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if or .Values.initConfigMap .Values.initSecret }}
        - name: init
          projected:
            sources:
              {{- with .Values.initConfigMap }}
              - configMap:
                  name: {{ . | quote }}
              {{- end }}
              {{- with .Values.initSecret }}
              - secret:
                  name: {{ . | quote }}
              {{- end }}
        {{- end }}
  volumeClaimTemplates:
    {{- range $volume := list "data" "log" }}
    {{- $wanted := index $.Values.storage $volume }}
    - metadata:
        name: {{ $volume }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $wanted.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $wanted.size }}
    {{- end }}
{{- end }}
{{- end }}
