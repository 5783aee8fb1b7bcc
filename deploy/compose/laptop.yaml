# Three datacenters on one machine, to try Epoxy. There is no TLS and no token, so the ports are published on loopback only.
#   docker compose --file deploy/compose/laptop.yaml up --wait
# The APIs and consoles are at http://127.0.0.1:7110, :7120 and :7130. docs/operating/compose.md is the guide.
name: epoxy-laptop

x-epoxy: &epoxy
  image: epoxy:laptop
  pull_policy: never # the service `network` builds it
  network_mode: service:network
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
x-valkey: &valkey
  image: valkey/valkey:9.0
  network_mode: service:network
x-apis: &apis
  EPOXY_API: http://127.0.0.1:7110,http://127.0.0.1:7120,http://127.0.0.1:7130

services:
  # All services share this one's network namespace, so that a datacenter's URL is the same inside and outside the containers.
  network:
    build: ../..
    image: epoxy:laptop
    entrypoint: [sleep, infinity]
    stop_signal: SIGKILL
    healthcheck: { disable: true }
    ports:
      - "127.0.0.1:7110:7110"
      - "127.0.0.1:7120:7120"
      - "127.0.0.1:7130:7130"
      - "127.0.0.1:8233:8233"

  # It keeps its data in memory. The workflows restart from the state that the members hold.
  temporal:
    image: temporalio/temporal:1.7.0
    network_mode: service:network
    command: server start-dev --ip 127.0.0.1 --ui-ip 0.0.0.0 --log-level warn
    environment: { TEMPORAL_VERSION_CHECK_DISABLED: "1" } # otherwise Temporal reports to its maker daily
    healthcheck:
      test: temporal operator cluster health --address 127.0.0.1:7233
      interval: 10s
      timeout: 30s
      start_period: 5m

  valkey-1:
    <<: *valkey
    command: valkey-server --bind 127.0.0.1 --port 7112 --appendonly yes --appendfsync always --save "" --maxmemory 512mb
    healthcheck:
      test: valkey-cli -p 7112 ping | grep -q PONG
      interval: 2s
      timeout: 5s
      start_period: 10m
    volumes: ["valkey-1:/data"]
  dc-1:
    <<: *epoxy
    command: start --insecure --name dc-1 --store redis://127.0.0.1:7112
    environment:
      EPOXY_API_LISTEN: 0.0.0.0:7110
      EPOXY_API_URL: http://127.0.0.1:7110
      EPOXY_PEER_LISTEN: 127.0.0.1:7111
      EPOXY_PEER_URL: http://127.0.0.1:7111
      EPOXY_METRICS_LISTEN: 127.0.0.1:7119
      EPOXY_TEMPORAL_UI: http://127.0.0.1:8233
    depends_on:
      valkey-1: { condition: service_healthy }
      temporal: { condition: service_healthy }

  valkey-2:
    <<: *valkey
    command: valkey-server --bind 127.0.0.1 --port 7122 --appendonly yes --appendfsync always --save "" --maxmemory 512mb
    healthcheck:
      test: valkey-cli -p 7122 ping | grep -q PONG
      interval: 2s
      timeout: 5s
      start_period: 10m
    volumes: ["valkey-2:/data"]
  dc-2:
    <<: *epoxy
    command: start --insecure --name dc-2 --store redis://127.0.0.1:7122
    environment:
      EPOXY_API_LISTEN: 0.0.0.0:7120
      EPOXY_API_URL: http://127.0.0.1:7120
      EPOXY_PEER_LISTEN: 127.0.0.1:7121
      EPOXY_PEER_URL: http://127.0.0.1:7121
      EPOXY_METRICS_LISTEN: 127.0.0.1:7129
      EPOXY_TEMPORAL_UI: http://127.0.0.1:8233
    depends_on:
      valkey-2: { condition: service_healthy }
      temporal: { condition: service_healthy }

  valkey-3:
    <<: *valkey
    command: valkey-server --bind 127.0.0.1 --port 7132 --appendonly yes --appendfsync always --save "" --maxmemory 512mb
    healthcheck:
      test: valkey-cli -p 7132 ping | grep -q PONG
      interval: 2s
      timeout: 5s
      start_period: 10m
    volumes: ["valkey-3:/data"]
  dc-3:
    <<: *epoxy
    command: start --insecure --name dc-3 --store redis://127.0.0.1:7132
    environment:
      EPOXY_API_LISTEN: 0.0.0.0:7130
      EPOXY_API_URL: http://127.0.0.1:7130
      EPOXY_PEER_LISTEN: 127.0.0.1:7131
      EPOXY_PEER_URL: http://127.0.0.1:7131
      EPOXY_METRICS_LISTEN: 127.0.0.1:7139
      EPOXY_TEMPORAL_UI: http://127.0.0.1:8233
    depends_on:
      valkey-3: { condition: service_healthy }
      temporal: { condition: service_healthy }

  # It runs at every `up`, and changes nothing once the cluster exists.
  # INIT_FLAGS has more flags for it, such as --no-purge-tombstones.
  init:
    <<: *epoxy
    command: init dc-1=http://127.0.0.1:7111 dc-2=http://127.0.0.1:7121 dc-3=http://127.0.0.1:7131 --wait --if-new ${INIT_FLAGS:-}
    environment: *apis
    healthcheck: { disable: true }
    depends_on: [dc-1, dc-2, dc-3]

  # For `docker compose exec cli epoxy …`. It starts after init, so `up --wait` returns when the cluster is formed.
  cli:
    <<: *epoxy
    entrypoint: [sleep, infinity]
    stop_signal: SIGKILL
    environment: *apis
    healthcheck: { disable: true }
    depends_on: { init: { condition: service_completed_successfully } }

volumes:
  valkey-1:
  valkey-2:
  valkey-3:
