{{- range $shard := include "paxoskv.shards" . | splitList " " }}
{{- with dict "Values" $.Values "Release" $.Release "shard" $shard }}
---
# A drain evicts only one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "paxoskv.name" . }}
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "paxoskv.selector" . | nindent 6 }}
{{- end }}
{{- end }}
