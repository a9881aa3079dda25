# docs/kubernetes.md explains these values and has the procedures.

# The number of agents: 1, or 3 and more. Up to five vote, and the others are spares.
replicas: 3

# The image of "make dist". It is not published: import it, or push it to your registry.
image:
  repository: ghcr.io/kith-go/kith
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The prefix of all names. Default: the release's name, with "-kith" unless it contains that.
fullnameOverride: ""
# The label of the cluster. Default: NAMESPACE.PREFIX. Do not change it after the installation.
clusterName: ""

# A Secret with the entries "key" and "token", both made by "kith keygen". Default: the chart
# creates one. Set it if the manifests come from "helm template", as with Argo CD.
existingSecret: ""

# No CPU limit: a throttled leader delays all nodes.
resources:
  requests: {cpu: 100m, memory: 512Mi}
# The limit of all keys and values, such as 64Mi. Default and maximum: a quarter of what the
# memory request has beyond 128Mi.
quota: ""

# The volume of each agent. It needs four times the quota, and 1Gi more. To change it after the
# installation, see "Enlarge the volumes" in docs/kubernetes.md.
storage:
  size: 4Gi
  className: "" # default: that of the Kubernetes cluster

# "required" leaves a pod pending rather than placing it badly; "preferred" does not.
spread:
  hosts: required
  zones: preferred # "required" uses only nodes that have the label topology.kubernetes.io/zone

zone:
  # The field of a pod that has its zone. Kubernetes 1.35 and later set this one.
  fieldPath: metadata.labels['topology.kubernetes.io/zone']
  # For earlier versions: the zones of the agents 0, 1, 2 and so on.
  ofPods: []

# The locks of a killed container pass on at once, unless a proxy or NAT between the pods changes
# source ports. Set at most one of these; see "Crashes" in docs/reference/chart.md.
noCrashDetection: false # always wait for the session's TTL
refusalMeansCrash: false # take a refused connection for a crash, which a firewall or proxy can fake

# Scheduled backups, if there is a claim. All agents mount it, so it must be ReadWriteMany.
backup:
  existingClaim: ""
  every: 1h
  keep: 24

# Your program, as a Deployment of observers, if there is an image. It gets $KITH_JOIN,
# $KITH_KEY_FILE, $KITH_ZONE and, with a memory limit, $GOMEMLIMIT.
observers:
  image: ""
  pullPolicy: IfNotPresent
  replicas: 2 # null leaves the number to an autoscaler
  command: []
  args: []
  env: []
  ports: []
  healthPort: 2034 # where it serves /livez, /readyz and /metrics; 0 if it does not
  resources:
    requests: {cpu: 50m, memory: 256Mi} # at least 1.5 times the quota, and 64Mi more
  terminationGracePeriodSeconds: 60 # above the longest stop of package replica, 49 s by default
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  volumes: []
  volumeMounts: []

# Allows only the release's pods to connect to the agents, and these peers of a NetworkPolicy.
networkPolicy:
  enabled: false
  clients: # to the HTTP API
    - podSelector: {}
  monitors: # to the metrics
    - namespaceSelector: {}

# These need the Prometheus Operator. The labels are those that your Prometheus selects.
podMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# For all pods. Set the three IDs to null where the platform assigns them, as OpenShift does.
podSecurityContext:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000

# For the agents.
extraArgs: []
env: []
volumes: []
volumeMounts: []
terminationGracePeriodSeconds: 20 # above twice --grace and 14 s
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
