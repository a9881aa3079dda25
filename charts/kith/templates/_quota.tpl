{{/* kith.mebibytes takes the name of a value and its quantity, and returns whole MiB. */}}
{{- define "kith.mebibytes" -}}
{{- $text := toString (last .) -}}
{{- if not (regexMatch "^[0-9]+(\\.[0-9]+)?[MG]i?$" $text) -}}
{{- fail (printf "%s is %q: give a size in Mi, Gi, M or G, such as 512Mi" (first .) $text) -}}
{{- end -}}
{{- $units := dict "M" 1000000 "G" 1000000000 "Mi" 1048576 "Gi" 1073741824 -}}
{{- $bytes := mulf (regexFind "^[0-9.]+" $text) (get $units (regexFind "[MG]i?$" $text)) -}}
{{- div (int64 $bytes) 1048576 -}}
{{- end -}}

{{/*
kith.quota returns the quota in MiB. An agent needs memory for the state, for a log of the same
size, and as much again for garbage. 128 MiB are for the process, and for the log that followers lack.
*/}}
{{- define "kith.quota" -}}
{{- $memory := include "kith.mebibytes" (list "resources.requests.memory" .Values.resources.requests.memory) | int -}}
{{- if lt $memory 192 -}}
{{- fail (printf "resources.requests.memory is %v: an agent needs at least 192Mi" .Values.resources.requests.memory) -}}
{{- end -}}
{{- with dig "limits" "memory" "" .Values.resources -}}
{{- if lt (include "kith.mebibytes" (list "resources.limits.memory" .) | int) $memory -}}
{{- fail (printf "resources.limits.memory is %s, below the request of %dMi: lower resources.requests.memory, too" . $memory) -}}
{{- end -}}
{{- end -}}

{{- $most := div (sub $memory 128) 4 -}}
{{- $quota := include "kith.mebibytes" (list "quota" (.Values.quota | default (printf "%dMi" $most))) | int64 -}}
{{- if lt $quota 1 -}}
{{- fail (printf "quota is %s: give at least 1Mi" .Values.quota) -}}
{{- else if gt $quota $most -}}
{{- fail (printf "a quota of %s needs resources.requests.memory of %dMi" .Values.quota (add 128 (mul 4 $quota))) -}}
{{- end -}}

{{- /* The volume has snapshots and the log. It cannot be enlarged by an upgrade. */ -}}
{{- $volume := add 1024 (mul 4 $quota) -}}
{{- if not (regexMatch "Ti?$" (toString .Values.storage.size)) -}}
{{- if lt (include "kith.mebibytes" (list "storage.size" .Values.storage.size) | int64) $volume -}}
{{- fail (printf "a quota of %dMi needs storage.size of %dMi: lower quota, or raise the size (after the installation, see \"Enlarge the volumes\" in docs/kubernetes.md)" $quota $volume) -}}
{{- end -}}
{{- end -}}
{{- $quota -}}
{{- end -}}

{{/* kith.observerShortage says what to do if the observers request too little memory for the quota. */}}
{{- define "kith.observerShortage" -}}
{{- $quota := include "kith.quota" . -}}
{{- $needed := add 64 (div (mul 3 $quota) 2) -}}
{{- $memory := include "kith.mebibytes" (list "observers.resources.requests.memory" .Values.observers.resources.requests.memory) -}}
{{- if lt (int64 $memory) $needed -}}
each observer has the whole state, up to {{ $quota }}Mi: set observers.resources.requests.memory to {{ $needed }}Mi or more, or lower quota
{{- end -}}
{{- end -}}
