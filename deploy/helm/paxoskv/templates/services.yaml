{{- range $shard := include "paxoskv.shards" . | splitList " " }}
{{- with dict "Values" $.Values "Release" $.Release "shard" $shard }}
{{- $name := include "paxoskv.name" . }}
---
# For clients: routes to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "paxoskv.selector" . | nindent 4 }}
  ports:
    - name: postgresql
      port: {{ .Values.service.port }}
      targetPort: postgresql
---
# For the nodes, which must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "paxoskv.selector" . | nindent 4 }}
  ports:
    - name: nodes
      port: 7432
      targetPort: nodes
    - name: postgresql
      port: 5432
      targetPort: postgresql
{{- end }}
{{- end }}
