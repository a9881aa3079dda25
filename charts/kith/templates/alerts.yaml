{{- if .Values.prometheusRule.enabled }}
{{- /* Each selector gets this release's job, so that two releases do not raise each other's alerts. */}}
{{- $job := printf "job=%q" (include "kith.job" .) }}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $expr := replace "job=\"kith\"" $job .expr }}
{{- $expr = regexReplaceAll "\\b(kith_\\w+)(?:\\{([^}]*)\\})?" $expr (printf "${1}{%s,${2}}" $job) }}
{{- $_ := set . "expr" (replace ",}" "}" $expr | trim) }}
{{- if .alert }}
{{- $_ = set .annotations "description" (replace "journalctl -u kith" "kubectl logs {{ $labels.instance }}" .annotations.description) }}
{{- end }}
{{- end }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kith.name" . }}
  labels:
    {{- merge (include "kith.labels" . | fromYaml) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
