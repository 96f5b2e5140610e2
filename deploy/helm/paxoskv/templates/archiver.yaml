{{- if .Values.archive.enabled }}
{{- range $shard := include "paxoskv.shards" . | splitList " " }}
{{- with dict "Values" $.Values "Release" $.Release "shard" $shard }}
{{- $name := include "paxoskv.name" . }}
{{- $claim := print (.Values.archive.existingClaim | default (printf "%s-archive" (include "paxoskv.storeName" .))) (include "paxoskv.suffix" .) }}
---
{{- if not .Values.archive.existingClaim }}
# Like the nodes' volumes, the archive outlives the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels:
    {{- include "paxoskv.archiverSelector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.storage.archive.storageClass }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.storage.archive.size }}
---
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-archiver
  labels:
    {{- include "paxoskv.archiverSelector" . | nindent 4 }}
spec:
  # Only one archiver can use a directory, even during an update.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "paxoskv.archiverSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paxoskv.archiverSelector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: archiver
          image: {{ printf "%s:%s" .Values.image.repository (include "paxoskv.text" .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - paxosctl
            - archive
            - /var/lib/paxoskv/archive
            - {{ printf "--backup-every=%s" .Values.archive.backupEvery | quote }}
            - {{ printf "--retain=%s" .Values.archive.retain | quote }}
          env:
            # These pods are always members.  Naming them lets the archiver move on from one that hangs.
            - name: PGHOST
              value: {{ $name }}-0.{{ $name }}-nodes,{{ $name }}-1.{{ $name }}-nodes,{{ $name }}-2.{{ $name }}-nodes
            - name: PGUSER
              value: {{ include "paxoskv.text" .Values.user | quote }}
            - name: PGDATABASE
              value: {{ include "paxoskv.text" .Values.database | quote }}
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "paxoskv.secret" . | quote }}
                  key: password
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.archive.resources | nindent 12 }}
          volumeMounts:
            - name: archive
              mountPath: /var/lib/paxoskv
      volumes:
        - name: archive
          persistentVolumeClaim:
            claimName: {{ $claim | quote }}
{{- end }}
{{- end }}
{{- end }}
