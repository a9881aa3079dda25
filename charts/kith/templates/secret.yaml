{{- if not .Values.existingSecret }}
{{- $name := include "kith.name" . }}
{{- $present := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and $present (not (and $present.key $present.token)) }}
{{- fail (printf "the Secret %s lacks the entry key or token: add it, and set existingSecret" $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "kith.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # as the volumes are kept
# "helm template" cannot read the present key, and makes a new one each time. Pods that start with
# it would not reach the others, so Kubernetes must refuse it.
immutable: true
data:
  key: {{ $present.key | default (include "kith.newKey" . | b64enc) }}
  token: {{ $present.token | default (randAlphaNum 43 | b64enc) }}
{{- end }}
