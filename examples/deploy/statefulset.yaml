# Three agents on Kubernetes; see docs/kubernetes.md. Create the key and the token first:
#
#   kubectl create secret generic kith --from-file=key=<(kith keygen) --from-file=token=<(kith keygen)
#
# "make manifests" generates this file from charts/kith.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kith
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
spec:
  maxUnavailable: 1 # draining machines never costs the quorum of three or more agents
  selector:
    matchLabels: {app: kith}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kith
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
data:
  peers.json: |
    {
      "info": {"cluster": "kith"},
      "replicas": [
        {"pid": 1, "name": "kith-0", "domain": "kith-0.kith", "port": 6000},
        {"pid": 2, "name": "kith-1", "domain": "kith-1.kith", "port": 6000},
        {"pid": 3, "name": "kith-2", "domain": "kith-2.kith", "port": 6000}
      ]
    }
---
apiVersion: v1
kind: Service
metadata:
  name: kith
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
spec:
  clusterIP: None # headless: each agent has a DNS name
  publishNotReadyAddresses: true # nodes must find each other before they are ready
  selector: {app: kith}
  ports:
    - {name: messages, port: 6000}
    - {name: control, port: 7000}
    - {name: gossip, port: 7000, protocol: UDP}
---
# After a pod is replaced, DNS caches have its former address for up to 30 s. This address never
# changes. Nodes ask there who answers, and then connect to that pod itself.
apiVersion: v1
kind: Service
metadata:
  name: kith-join
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
spec:
  publishNotReadyAddresses: true
  selector: {app: kith}
  ports:
    - {name: control, port: 7000}
---
# The HTTP API of the agents that are ready, for clients with the token.
apiVersion: v1
kind: Service
metadata:
  name: kith-api
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
spec:
  selector: {app: kith}
  ports:
    - {name: http, port: 2033}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kith
  labels:
    app.kubernetes.io/name: kith
    app.kubernetes.io/instance: kith
spec:
  serviceName: kith
  replicas: 3
  podManagementPolicy: Parallel # no pod is ready until a majority runs
  selector:
    matchLabels: {app: kith}
  template:
    metadata:
      labels:
        app: kith
        app.kubernetes.io/instance: kith
        app.kubernetes.io/name: kith
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 20
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: kith}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: kith}
      containers:
        - name: kith
          image: "ghcr.io/kith-go/kith:0.14.0"
          imagePullPolicy: IfNotPresent
          command:
            - kith
            - agent
            - --name=$(POD)
            - --advertise=$(POD).kith
            - --join=kith-join:7000
            - --peers=/etc/kith/peers.json
            - --key-file=/run/secrets/kith/key
            - --dir=/var/lib/kith/node
            - --http=:2033
            - --http-token-file=/run/secrets/kith/token
            - --health=:2034
            - --quota=96MiB
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: KITH_STANDALONE # has an effect only if the list has one agent
              value: "1"
            - name: KITH_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - name: KITH_MAINTENANCE # this ConfigMap exists only during a restore or recovery
              valueFrom:
                configMapKeyRef: {name: kith-maintenance, key: reason, optional: true}
            - name: GOMEMLIMIT
              value: 461MiB
          ports:
            - {name: http, containerPort: 2033}
            - {name: health, containerPort: 2034}
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          startupProbe: # ten minutes to read a large state; not /readyz, which needs the other pods
            httpGet: {path: /livez, port: health}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 600
          readinessProbe: # an update continues when the new pod serves, and has its vote
            httpGet: {path: /readyz, port: health}
            periodSeconds: 1 # clients of the Service wait for it
            timeoutSeconds: 2
            failureThreshold: 5 # longer than an election
          livenessProbe: # fails only if a restart helps
            httpGet: {path: /livez, port: health}
            timeoutSeconds: 10 # a busy program answers late
          volumeMounts:
            - {name: state, mountPath: /var/lib/kith}
            - {name: peers, mountPath: /etc/kith, readOnly: true}
            - {name: key, mountPath: /run/secrets/kith, readOnly: true}
      volumes:
        - name: peers
          configMap: {name: kith}
        - name: key
          secret:
            secretName: "kith"
            defaultMode: 0440
            items: [{key: key, path: key}, {key: token, path: token}]
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
