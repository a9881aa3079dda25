# Three replicas of the program are the whole cluster; see docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: counter
spec:
  clusterIP: None # headless: each pod has a DNS name
  publishNotReadyAddresses: true # pods must find each other before they are ready
  selector: {app: counter}
  ports:
    - {name: messages, port: 6000}
    - {name: control, port: 7000}
    - {name: gossip, port: 7000, protocol: UDP}
---
# The pods that are ready, for the users of the program.
apiVersion: v1
kind: Service
metadata:
  name: counter-web
spec:
  selector: {app: counter}
  ports:
    - {name: web, port: 80, targetPort: web}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: counter
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: counter}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counter
spec:
  serviceName: counter
  replicas: 3
  podManagementPolicy: Parallel # no pod is ready until the others run
  selector:
    matchLabels: {app: counter}
  template:
    metadata:
      labels: {app: counter}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40 # above the longest stop
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: counter}
      containers:
        - name: counter
          image: registry.example.com/counter:1
          args: # they stay the same with more replicas
            - -join=counter-0.counter:7000,counter-1.counter:7000,counter-2.counter:7000
            - -expect=3
            - -advertise=$(POD).counter
            - -listen=:8080
            - -health=:2034
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: COUNTER_KEY
              valueFrom:
                secretKeyRef: {name: counter, key: key}
            - {name: STATE_DIRECTORY, value: /var/lib/counter}
          ports:
            - {name: web, containerPort: 8080}
            - {name: health, containerPort: 2034}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          startupProbe: # ten minutes to find the other pods, or to read the state
            httpGet: {path: /livez, port: health}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 600
          readinessProbe: # a roll-out continues when the new pod has its vote
            httpGet: {path: /readyz, port: health}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 5
          livenessProbe:
            httpGet: {path: /livez, port: health}
            timeoutSeconds: 10
          volumeMounts:
            - {name: state, mountPath: /var/lib/counter}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
