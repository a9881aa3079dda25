{{- $name := include "kith.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $zones := .Values.zone.ofPods }}
{{- if eq $replicas 2 }}
{{- fail "replicas is 2: two agents have one vote, and tolerate no failure; choose 1 or 3" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "kith.labels" . | nindent 4 }}
data:
  peers.json: |
    {
      "info": {"cluster": {{ .Values.clusterName | default (printf "%s.%s" .Release.Namespace $name) | toJson }}},
      "replicas": [
        {{- range $i := until $replicas }}
        {"pid": {{ add1 $i }}, "name": "{{ $name }}-{{ $i }}", "domain": "{{ $name }}-{{ $i }}.{{ $name }}", "port": 6000
        {{- if lt $i (len $zones) }}, "zone": {{ index $zones $i | toJson }}{{ end }}}{{ if lt (add1 $i) $replicas }},{{ end }}
        {{- end }}
      ]
    }
