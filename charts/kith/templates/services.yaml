{{- $name := include "kith.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  clusterIP: None # headless: each agent has a DNS name
  publishNotReadyAddresses: true # nodes must find each other before they are ready
  selector: {app: {{ $name }}}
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
  name: {{ $name }}-join
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: control, port: 7000}
---
# The HTTP API of the agents that are ready, for clients with the token.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-api
  labels: {{- include "kith.labels" . | nindent 4 }}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {name: http, port: 2033}
