{{- if not .Values.secret.existing }}
{{- $name := include "paxoskv.name" . }}
{{- $there := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and .Release.IsUpgrade (not $there) (not (and .Values.secret.password .Values.secret.nodes)) }}
{{- fail (printf "Secret %s was not found, and a new one would not match the existing servers: set secret.existing to the name of yours" $name) }}
{{- end }}
# Nodes with different secrets reject each other, so this Secret is immutable.  Like the volumes, it outlives the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
type: Opaque
immutable: true
data:
  password: {{ $there.password | default (.Values.secret.password | default (randAlphaNum 32) | b64enc) | quote }}
  nodes: {{ $there.nodes | default (.Values.secret.nodes | default (randAlphaNum 64) | b64enc) | quote }}
{{- if gt (int .Values.shards) 1 }}
{{- $shards := (lookup "v1" "Secret" .Release.Namespace (printf "%s-shards" $name)).data | default dict }}
---
# The password with which shards connect to each other.  It has a Secret of its own, because the one above cannot get a new key.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-shards
  labels:
    {{- include "paxoskv.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
type: Opaque
immutable: true
data:
  shards: {{ $shards.shards | default (.Values.secret.shards | default (randAlphaNum 32) | b64enc) | quote }}
{{- end }}
{{- else if gt (int .Values.shards) 1 }}
{{- $own := (lookup "v1" "Secret" .Release.Namespace .Values.secret.existing).data }}
{{- if and $own (not $own.shards) }}
{{- fail (printf "Secret %s has no key \"shards\": add one with a password for the connections between shards" .Values.secret.existing) }}
{{- end }}
{{- end }}
