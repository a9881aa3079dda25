{{- $o := .Values.observers }}
{{- if $o.image }}
{{- $name := include "kith.name" . }}
{{- $app := printf "%s-observers" $name }}
{{- /* Observers that run already may have a small state, so an upgrade only gets a note. */}}
{{- if not .Release.IsUpgrade }}
{{- with include "kith.observerShortage" . }}{{ fail . }}{{ end }}
{{- end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $app }}
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  {{- if not (kindIs "invalid" $o.replicas) }}
  replicas: {{ $o.replicas }}
  {{- end }}
  selector:
    matchLabels: {app: {{ $app }}}
  template:
    metadata:
      labels:
        {{- merge (dict "app" $app) (include "kith.labels" . | fromYaml) $o.podLabels | toYaml | nindent 8 }}
      {{- with $o.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "kith.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ $o.terminationGracePeriodSeconds }}
      {{- with include "kith.placement" $o }}{{ trim . | nindent 6 }}{{ end }}
      affinity: # not a second spread constraint: the scheduler ignores both on nodes without a zone
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ $app }}}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $app }}}
      containers:
        - name: observer
          image: {{ quote $o.image }}
          imagePullPolicy: {{ $o.pullPolicy }}
          {{- with $o.command }}
          command: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $o.args }}
          args: {{- toYaml . | nindent 12 }}
          {{- end }}
          env:
            - {name: KITH_JOIN, value: "{{ $name }}-join:7000"}
            - {name: KITH_KEY_FILE, value: /run/secrets/kith/key}
            {{- include "kith.zone" . | nindent 12 }}
            {{- /* The program may use more than it requests. */}}
            {{- with include "kith.env" (list $o.env ($o.resources.limits).memory) }}{{ nindent 12 . }}{{ end }}
          {{- if or $o.healthPort $o.ports }}
          ports:
            {{- with $o.healthPort }}
            - {name: health, containerPort: {{ . }}}
            {{- end }}
            {{- with $o.ports }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          resources: {{- toYaml $o.resources | nindent 12 }}
          {{- include "kith.container" . | nindent 10 }}
          {{- if $o.healthPort }}{{ include "kith.probes" 10 | nindent 10 }}{{ end }}
          volumeMounts:
            - {name: key, mountPath: /run/secrets/kith, readOnly: true}
            - {name: tmp, mountPath: /tmp} # for the socket of the API
            {{- with $o.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: key
          secret:
            secretName: {{ include "kith.secretName" . | quote }}
            defaultMode: 0440
            items: [{key: key, path: key}]
        - name: tmp
          emptyDir: {}
        {{- with $o.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
