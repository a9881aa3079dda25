{{- /*
Agents that stop hand over their votes as long as three remain. One agent alone cannot agree on the
removal of the others, so this hook removes them before they stop. Other upgrades leave it out,
because it needs a majority. A rollback uses the hooks of an earlier revision, so each has it.

"helm template" must not print the Job, which kubectl would run at once. Only there does the lookup
of a list return nothing: Kubernetes answers with an object even if the list is empty.
*/ -}}
{{- if and (eq (int .Values.replicas) 1) (lookup "apps/v1" "StatefulSet" .Release.Namespace "") }}
{{- $name := include "kith.name" . }}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-shrink
  labels: {{- include "kith.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ if gt $present 1 }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 4
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{- include "kith.labels" . | nindent 8 }}
    spec:
      {{- include "kith.pod" . | nindent 6 }}
      {{- with include "kith.placement" .Values }}{{ trim . | nindent 6 }}{{ end }}
      restartPolicy: Never
      containers:
        - name: shrink
          image: {{ include "kith.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - kith
            - peers
            - keep
            - {{ $name }}-0
            - --api={{ $name }}-0.{{ $name }}:2033
            - --token-file=/run/secrets/kith/token
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          {{- include "kith.container" . | nindent 10 }}
          volumeMounts:
            - {name: token, mountPath: /run/secrets/kith, readOnly: true}
      volumes:
        - name: token
          secret:
            secretName: {{ include "kith.secretName" . | quote }}
            defaultMode: 0440
            items: [{key: token, path: token}]
{{- end }}
