{{/* A StatefulSet's name has at most 52 characters, or its pods' labels are too long; a Service's has no dots. */}}
{{- define "paxoskv.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- if not (contains "paxoskv" $name) -}}
{{- $name = printf "%s-paxoskv" $name -}}
{{- end -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "paxoskv.selector" -}}
app.kubernetes.io/name: paxoskv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The nodes' Services, disruption budget and anti-affinity must not select the archiver. */}}
{{- define "paxoskv.archiverSelector" -}}
app.kubernetes.io/name: paxoskv-archiver
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "paxoskv.secret" -}}
{{- .Values.secret.existing | default (include "paxoskv.name" .) -}}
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
