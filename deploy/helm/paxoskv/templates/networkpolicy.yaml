{{- if .Values.networkPolicy }}
{{- range $shard := include "paxoskv.shards" . | splitList " " }}
{{- with dict "Values" $.Values "Release" $.Release "shard" $shard }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "paxoskv.name" . }}
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "paxoskv.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: postgresql
    - from:
        - podSelector:
            matchLabels:
              {{- include "paxoskv.selector" . | nindent 14 }}
      ports:
        - port: nodes
{{- end }}
{{- end }}
{{- end }}
