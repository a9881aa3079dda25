{{/*
kith.newKey returns what "kith keygen" does: 32 random bytes and the first four of their SHA-256,
in URL-safe base64. Templates cannot decode hexadecimal text to bytes, so each byte takes the way
through base64.
*/}}
{{- define "kith.newKey" -}}
{{- $digits := splitList "" "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/" -}}
{{- $bytes := randBytes 32 | b64dec -}}
{{- range regexFindAll ".." (sha256sum $bytes) 4 -}}
{{- $n := int (print "0x" .) -}}
{{- $byte := printf "%s%s==" (index $digits (div $n 4)) (index $digits (mul (mod $n 4) 16)) | b64dec -}}
{{- $bytes = print $bytes $byte -}}
{{- end -}}
kith1-{{ b64enc $bytes | replace "+" "-" | replace "/" "_" }}
{{- end -}}
