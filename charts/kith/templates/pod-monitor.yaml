{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kith.name" . }}
  labels:
    {{- merge (include "kith.labels" . | fromYaml) .Values.podMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kith.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: health
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "kith.job" . | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
