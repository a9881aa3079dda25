{{/* kith.bytes returns the bytes of a quantity. Kubernetes stores 4096Mi as 4Gi, and 1.1Gi in thousandths. */}}
{{- define "kith.bytes" -}}
{{- $text := toString . -}}
{{- $units := dict "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- mulf (regexFind "^[0-9.]+" $text) (get $units (regexFind "[A-Za-z]+$" $text) | default 1) | int64 -}}
{{- end -}}

{{/*
kith.checkStorage fails if the values change the volumes of the installed StatefulSet. Kubernetes
would refuse that too, but only after Helm has applied other objects, such as the peers list.
*/}}
{{- define "kith.checkStorage" -}}
{{- $name := include "kith.name" . -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | dig "spec" "volumeClaimTemplates" list -}}
{{- if eq .metadata.name "state" -}}
{{- $remedy := "an upgrade cannot change that; keep the value, or follow \"Enlarge the volumes\" in docs/kubernetes.md" -}}
{{- $size := .spec.resources.requests.storage -}}
{{- if ne (include "kith.bytes" $size) (include "kith.bytes" $.Values.storage.size) -}}
{{- fail (printf "storage.size is %v, and the StatefulSet %s has %v: %s" $.Values.storage.size $name $size $remedy) -}}
{{- end -}}
{{- $class := .spec.storageClassName | default "" -}}
{{- if ne $class ($.Values.storage.className | default "") -}}
{{- fail (printf "storage.className is %q, and the StatefulSet %s has %q: %s" $.Values.storage.className $name $class $remedy) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
