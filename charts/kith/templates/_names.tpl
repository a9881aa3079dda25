{{/* kith.name is the prefix of all names, and the name of the StatefulSet. */}}
{{- define "kith.name" -}}
{{- $name := ternary .Release.Name (printf "%s-kith" .Release.Name) (contains "kith" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) -}}
{{- fail (printf "%q cannot name a Service and a StatefulSet: set fullnameOverride to at most 52 small letters, digits and dashes, with a letter first" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "kith.secretName" -}}
{{- .Values.existingSecret | default (include "kith.name" .) -}}
{{- end -}}

{{- define "kith.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}

{{/* kith.job is the label "job" of the metrics. */}}
{{- define "kith.job" -}}
{{- printf "%s/%s" .Release.Namespace (include "kith.name" .) -}}
{{- end -}}

{{/* kith.labels has no version, so that a new chart alone restarts no pod. */}}
{{- define "kith.labels" -}}
app.kubernetes.io/name: kith
app.kubernetes.io/instance: {{ include "kith.name" . }}
{{- end -}}
