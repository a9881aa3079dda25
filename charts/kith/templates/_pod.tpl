{{/* kith.pod has the fields that all pods share. They pass the restricted Pod Security standard. */}}
{{- define "kith.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- /* With the default policy, each mount would open the state directory to the group. */}}
  {{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
  {{- range $field, $value := .Values.podSecurityContext }}
  {{- if not (kindIs "invalid" $value) }}{{ $_ := set $context $field $value }}{{ end }}
  {{- end }}
  {{- toYaml $context | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "kith.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* kith.placement takes the values of the agents or of the observers. */}}
{{- define "kith.placement" -}}
{{- with .nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "kith.zone" -}}
- name: KITH_ZONE
  valueFrom:
    fieldRef: {fieldPath: {{ .Values.zone.fieldPath | quote }}}
{{- end -}}

{{/* kith.probes takes the seconds that the probes of startup and readiness wait. */}}
{{- define "kith.probes" -}}
startupProbe: # ten minutes to read a large state; not /readyz, which needs the other pods
  httpGet: {path: /livez, port: health}
  periodSeconds: 1
  timeoutSeconds: {{ . }}
  failureThreshold: 600
readinessProbe: # an update continues when the new pod serves, and has its vote
  httpGet: {path: /readyz, port: health}
  periodSeconds: 1 # clients of the Service wait for it
  timeoutSeconds: {{ . }}
  failureThreshold: 5 # longer than an election
livenessProbe: # fails only if a restart helps
  httpGet: {path: /livez, port: health}
  timeoutSeconds: 10 # a busy program answers late
{{- end -}}

{{/*
kith.env takes a list of variables and an amount of memory, and returns the variables. Unless they
have GOMEMLIMIT or the amount is empty, it adds nine tenths of that: the rest is for code, the
kernel and bursts.
*/}}
{{- define "kith.env" -}}
{{- $env := first . | default list -}}
{{- $memory := last . -}}
{{- $names := list -}}
{{- range $env }}{{ $names = append $names .name }}{{ end -}}
{{- if and $memory (not (has "GOMEMLIMIT" $names)) -}}
{{- $heap := div (mul 9 (include "kith.mebibytes" (list "resources.limits.memory" $memory))) 10 | add1 -}}
{{- $env = prepend $env (dict "name" "GOMEMLIMIT" "value" (printf "%dMiB" $heap)) -}}
{{- end -}}
{{- with $env }}{{ toYaml . }}{{ end -}}
{{- end -}}
