{{/*
Each shard is a cluster with objects of its own.  Templates loop over these names, and pass the current one as .shard.
*/}}
{{- define "paxoskv.shards" -}}
{{- slice (splitList "" "abcdefghijklmnopqrstuvwxyz") 0 (.Values.shards | default 1 | int) | join " " -}}
{{- end -}}

{{/* The first shard has no suffix, so that a release keeps its objects and volumes when it gets a second one. */}}
{{- define "paxoskv.suffix" -}}
{{- if and .shard (ne .shard "a") -}}
-{{ .shard }}
{{- end -}}
{{- end -}}

{{/* A StatefulSet's name has at most 52 characters, or its pods' labels are too long; a Service's has no dots. */}}
{{- define "paxoskv.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- if not (contains "paxoskv" $name) -}}
{{- $name = printf "%s-paxoskv" $name -}}
{{- end -}}
{{- $suffix := include "paxoskv.suffix" . -}}
{{- $name | trunc (sub 52 (len $suffix) | int) | trimSuffix "-" -}}{{ $suffix }}
{{- end -}}

{{/* A selector is immutable, and the first shard's must not match other shards, so they differ in an existing label. */}}
{{- define "paxoskv.selector" -}}
app.kubernetes.io/name: paxoskv{{ include "paxoskv.suffix" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The nodes' Services, disruption budget and anti-affinity must not select the archiver. */}}
{{- define "paxoskv.archiverSelector" -}}
app.kubernetes.io/name: paxoskv-archiver{{ include "paxoskv.suffix" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The name of what all shards share. */}}
{{- define "paxoskv.storeName" -}}
{{- include "paxoskv.name" (dict "Release" .Release) -}}
{{- end -}}

{{- define "paxoskv.secret" -}}
{{- .Values.secret.existing | default (include "paxoskv.storeName" .) -}}
{{- end -}}

{{/* A shard as NAME=HOST,HOST,HOST.  These pods are always members, and the names match their certificates. */}}
{{- define "paxoskv.shardHosts" -}}
{{- $name := include "paxoskv.name" . -}}
{{- .shard }}=
{{- range $ordinal := until 3 -}}
{{- if $ordinal }},{{ end }}{{ $name }}-{{ $ordinal }}.{{ $name }}-nodes.$(NAMESPACE).svc
{{- end -}}
{{- end -}}

{{/* Without a CA, channel binding proves that the server at the other end of the TLS connection knows the password. */}}
{{- define "paxoskv.shardConninfo" -}}
{{- if .Values.tls.secret -}}
sslmode=verify-full sslrootcert=/run/secrets/tls/ca.crt
{{- else if eq (toString .Values.tls.mode) "require" -}}
sslmode=require channel_binding=require
{{- end -}}
{{- end -}}

{{/* Where the others reach the pod with that ordinal.  Kubernetes puts the namespace in. */}}
{{- define "paxoskv.address" -}}
{{- $name := include "paxoskv.name" .root -}}
{{- printf "%s-%d.%s-nodes.$(NAMESPACE).svc:7432" $name .ordinal $name -}}
{{- end -}}

{{/* A user's value as text: a number as it was written, and no $(...) that Kubernetes would replace. */}}
{{- define "paxoskv.text" -}}
{{- $text := . -}}
{{- if not (kindIs "string" .) -}}
{{- $text = toJson . -}}
{{- end -}}
{{- $text | replace "$" "$$" -}}
{{- end -}}

{{/* Helm would stop a shard that still owns keys.  The chart cannot ask the store, so the user deletes the StatefulSet first. */}}
{{- define "paxoskv.refuseToDropShards" -}}
{{- $wanted := include "paxoskv.shards" . | splitList " " -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- $labels := .metadata.labels | default dict -}}
{{- $shard := get $labels "app.kubernetes.io/name" | trimPrefix "paxoskv-" -}}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (len $shard) 1) (not (has $shard $wanted)) -}}
{{- fail (printf "shard %s may still own keys: before you lower the value shards, run SELECT paxos_remove_shard('%s'), and then kubectl delete statefulset %s" $shard $shard .metadata.name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
