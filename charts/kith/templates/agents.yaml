{{- /* The pod template must not depend on replicas or on the observers: a change restarts the quorum. */ -}}
{{- $name := include "kith.name" . -}}
{{- include "kith.checkStorage" . -}}
{{- if and .Values.noCrashDetection .Values.refusalMeansCrash -}}
{{- fail "noCrashDetection and refusalMeansCrash exclude each other: set at most one" -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # no pod is ready until a majority runs
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels:
        {{- merge (dict "app" $name) (include "kith.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "kith.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with include "kith.placement" .Values }}{{ trim . | nindent 6 }}{{ end }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.hosts "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: {{ $name }}}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ $name }}}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {app: {{ $name }}}
      containers:
        - name: kith
          image: {{ include "kith.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - kith
            - agent
            - --name=$(POD)
            - --advertise=$(POD).{{ $name }}
            - --join={{ $name }}-join:7000
            - --peers=/etc/kith/peers.json
            - --key-file=/run/secrets/kith/key
            - --dir=/var/lib/kith/node
            - --http=:2033
            - --http-token-file=/run/secrets/kith/token
            - --health=:2034
            - --quota={{ include "kith.quota" . }}MiB
            {{- if .Values.backup.existingClaim }}
            - --backup-dir=/var/backups/kith
            - --backup-every={{ .Values.backup.every }}
            - --backup-keep={{ .Values.backup.keep }}
            {{- end }}
            {{- if .Values.noCrashDetection }}
            - --no-crash-detection
            {{- end }}
            {{- if .Values.refusalMeansCrash }}
            - --refusal-means-crash
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: KITH_STANDALONE # has an effect only if the list has one agent
              value: "1"
            {{- include "kith.zone" . | nindent 12 }}
            - name: KITH_MAINTENANCE # this ConfigMap exists only during a restore or recovery
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-maintenance, key: reason, optional: true}
            {{- include "kith.env" (list .Values.env ((.Values.resources.limits).memory | default .Values.resources.requests.memory)) | nindent 12 }}
          ports:
            - {name: http, containerPort: 2033}
            - {name: health, containerPort: 2034}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          {{- include "kith.container" . | nindent 10 }}
          {{- include "kith.probes" 2 | nindent 10 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/kith}
            - {name: peers, mountPath: /etc/kith, readOnly: true}
            - {name: key, mountPath: /run/secrets/kith, readOnly: true}
            {{- if .Values.backup.existingClaim }}
            - {name: backups, mountPath: /var/backups/kith}
            {{- end }}
            {{- with .Values.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: peers
          configMap: {name: {{ $name }}}
        - name: key
          secret:
            secretName: {{ include "kith.secretName" . | quote }}
            defaultMode: 0440
            items: [{key: key, path: key}, {key: token, path: token}]
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
