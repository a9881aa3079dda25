{{- $name := include "kith.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1 # draining machines never costs the quorum of three or more agents
  selector:
    matchLabels: {app: {{ $name }}}
