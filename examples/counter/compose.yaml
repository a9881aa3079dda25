# Three replicas of the program are the whole cluster; see docs/kubernetes.md.
#
# They are three services, not one with "replicas": each needs its own volume and a fixed name.
x-replica: &replica
  build: {context: ../.., dockerfile: examples/counter/Dockerfile}
  entrypoint:
    - counter
    - -join=counter-0:7000,counter-1:7000,counter-2:7000
    - -expect=3
    - -listen=:8080
  environment:
    COUNTER_KEY: ${COUNTER_KEY:?set it to the output of kith keygen}
    STATE_DIRECTORY: /var/lib/counter
  restart: unless-stopped
  stop_grace_period: 40s

services:
  counter-0:
    <<: *replica
    hostname: counter-0
    command: [-advertise=counter-0]
    volumes: ["state-0:/var/lib/counter"]
    ports: ["127.0.0.1:8080:8080"]
  counter-1:
    <<: *replica
    hostname: counter-1
    command: [-advertise=counter-1]
    volumes: ["state-1:/var/lib/counter"]
    ports: ["127.0.0.1:8081:8080"]
  counter-2:
    <<: *replica
    hostname: counter-2
    command: [-advertise=counter-2]
    volumes: ["state-2:/var/lib/counter"]
    ports: ["127.0.0.1:8082:8080"]

volumes:
  state-0:
  state-1:
  state-2:
