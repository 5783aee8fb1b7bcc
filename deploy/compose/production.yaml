# One datacenter on one VM. docs/operating/compose.md is the guide. This file needs ../redis, and beside it:
#   secrets/   this datacenter's folder from `epoxy secrets generate`, owned by user 10001
#   .env       the variables that are marked as required below, and any other settings of Epoxy or of its Temporal client
name: epoxy-production

x-hardened: &hardened
  user: "10001:10001"
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  logging: { driver: local } # rotates the logs, which share a disk with Valkey

services:
  epoxy:
    <<: *hardened
    image: ${IMAGE:?set it in .env to Epoxy's image}
    env_file: .env
    environment:
      EPOXY_NAME: ${EPOXY_NAME:?set it in .env to this datacenter's name}
      EPOXY_API_URL: ${EPOXY_API_URL:?set it in .env to https://HOST:7110}
      EPOXY_PEER_URL: ${EPOXY_PEER_URL:?set it in .env to https://HOST:7111}
      EPOXY_TEMPORAL: ${EPOXY_TEMPORAL:?set it in .env to HOST:PORT, or to temporal:7233 together with COMPOSE_PROFILES=temporal}
      EPOXY_BOOTSTRAP: "false" # overrides .env, because with `bootstrap` an emptied volume could start a second cluster
      EPOXY_STORE: redis://epoxy@valkey:6379
      EPOXY_STORE_PASSWORD_FILE: /etc/epoxy/secrets/store-password
      EPOXY_PEER_SECRET_FILE: /etc/epoxy/secrets/peer-secret
      EPOXY_ADMIN_TOKEN_FILE: /etc/epoxy/secrets/admin-token
      EPOXY_WRITE_TOKEN_FILE: /etc/epoxy/secrets/write-token
      EPOXY_READ_TOKEN_FILE: /etc/epoxy/secrets/read-token
      EPOXY_API_TLS_CERT: /etc/epoxy/secrets/tls.crt
      EPOXY_API_TLS_KEY: /etc/epoxy/secrets/tls.key
      EPOXY_PEER_TLS_CERT: /etc/epoxy/secrets/tls.crt
      EPOXY_PEER_TLS_KEY: /etc/epoxy/secrets/tls.key
      EPOXY_PEER_TLS_CA: /etc/epoxy/secrets/ca.crt
      # For the image's health check, and for `docker compose exec epoxy epoxy …`.
      EPOXY_API: https://127.0.0.1:7110
      EPOXY_TOKEN_FILE: /etc/epoxy/secrets/admin-token
      EPOXY_CA_FILE: /etc/epoxy/secrets/ca.crt
      EPOXY_CERT_FILE: /etc/epoxy/secrets/tls.crt
      EPOXY_KEY_FILE: /etc/epoxy/secrets/tls.key
    # The folder is mounted instead of its files, so that Epoxy also reloads a file that was replaced by a rename.
    volumes:
      - type: bind
        source: ./secrets
        target: /etc/epoxy/secrets
        read_only: true
        bind: { create_host_path: false }
    ports:
      - ${LISTEN_ADDRESS:-0.0.0.0}:7110:7110 # clients
      - ${LISTEN_ADDRESS:-0.0.0.0}:7111:7111 # other datacenters
      - ${LISTEN_ADDRESS:-0.0.0.0}:7119:7119 # the worker's metrics
    # Reads and writes do not need Temporal, so Epoxy does not wait for it.
    depends_on: { valkey: { condition: service_healthy } }
    stop_grace_period: 1m

  valkey:
    <<: *hardened
    image: valkey/valkey:9.0
    entrypoint: [sh, /etc/epoxy/start-valkey.sh]
    command:
      - --maxmemory
      - "${VALKEY_MAXMEMORY:?set it in .env to at most two thirds of the memory of this VM, such as 4gb}"
    secrets: [store-password]
    volumes:
      - valkey:/var/lib/redis
      - type: bind
        source: ../redis
        target: /etc/epoxy/redis
        read_only: true
        bind: { create_host_path: false }
      - type: bind
        source: ./start-valkey.sh
        target: /etc/epoxy/start-valkey.sh
        read_only: true
        bind: { create_host_path: false }
    # Valkey responds with LOADING while it replays its append-only file. That can take a long time, and is not a failure.
    healthcheck:
      test: REDISCLI_AUTH=$$(cat /tmp/operator-password) valkey-cli --user operator ping | grep -q PONG
      interval: 2s
      timeout: 5s
      start_period: 2h
    depends_on: { chown: { condition: service_completed_successfully } }
    stop_grace_period: 1m

  # Consul's API. It fails over to other datacenters, so it does not depend on the service `epoxy`.
  consul-gateway:
    <<: *hardened
    profiles: [consul]
    image: ${IMAGE:-}
    # If the API requires client certificates, so does the gateway.
    command: >-
      consul-gateway --listen 0.0.0.0:8501 --tls-cert /etc/epoxy/secrets/tls.crt --tls-key /etc/epoxy/secrets/tls.key
      ${EPOXY_API_TLS_CA:+--tls-ca} ${EPOXY_API_TLS_CA:-} ${CONSUL_GATEWAY_OPTIONS:-}
    env_file: .env
    environment:
      EPOXY_API: ${EPOXY_API_URL:-},${CONSUL_GATEWAY_FAILOVER:-}
      EPOXY_TOKEN_FILE: /etc/epoxy/secrets/write-token
      EPOXY_CA_FILE: /etc/epoxy/secrets/ca.crt
      EPOXY_CERT_FILE: /etc/epoxy/secrets/tls.crt
      EPOXY_KEY_FILE: /etc/epoxy/secrets/tls.key
    volumes:
      - type: bind
        source: ./secrets
        target: /etc/epoxy/secrets
        read_only: true
        bind: { create_host_path: false }
    ports:
      - ${LISTEN_ADDRESS:-0.0.0.0}:8501:8501
    ulimits: { nofile: 65536 } # each blocked query holds a connection
    # Only liveness, so that `docker compose up --wait` returns before the cluster is formed.
    healthcheck:
      test: [CMD, epoxy, health, --live, --api, "https://127.0.0.1:8501"]
      interval: 10s
      timeout: 10s
      start_period: 2m
    stop_grace_period: 15s

  # Scheduled backups. They need ../backup, and go to a folder of the VM, which outlives `docker compose down --volumes`.
  backup:
    <<: *hardened
    profiles: [backup]
    image: ${IMAGE:-}
    entrypoint:
      - sh
      - /etc/epoxy/backup/schedule.sh
      - "/var/lib/epoxy-backup/${EPOXY_CLUSTER:-default}"
    env_file: .env
    environment:
      EPOXY_API: ${EPOXY_API_URL:-}
      EPOXY_TOKEN_FILE: /etc/epoxy/secrets/admin-token
      EPOXY_CA_FILE: /etc/epoxy/secrets/ca.crt
      EPOXY_CERT_FILE: /etc/epoxy/secrets/tls.crt
      EPOXY_KEY_FILE: /etc/epoxy/secrets/tls.key
    volumes:
      - type: bind
        source: ./secrets
        target: /etc/epoxy/secrets
        read_only: true
        bind: { create_host_path: false }
      - type: bind
        source: ../backup
        target: /etc/epoxy/backup
        read_only: true
        bind: { create_host_path: false }
      - type: bind
        source: ${BACKUP_FOLDER:-/var/lib/epoxy-backup}
        target: /var/lib/epoxy-backup
        bind: { create_host_path: false }
    # Failures are tolerated for ten minutes, so that `docker compose up --wait` returns before the cluster is formed.
    healthcheck:
      test: '! find "/var/lib/epoxy-backup/${EPOXY_CLUSTER:-default}" -name .failing -mmin +10 | grep .'
      interval: 10s
      timeout: 10s
      start_period: 2m
    depends_on: [epoxy]

  # Temporal's development server. It has no authentication, so only its UI is published, on loopback.
  temporal:
    <<: *hardened
    profiles: [temporal]
    image: temporalio/temporal:1.7.0
    command: server start-dev --ip 0.0.0.0 --db-filename /var/lib/temporal/temporal.db --log-level warn
    environment:
      HOME: /tmp
      USER: temporal # the image has no name for user 10001
      TEMPORAL_VERSION_CHECK_DISABLED: "1" # otherwise Temporal reports to its maker daily
    volumes: ["temporal:/var/lib/temporal"]
    ports: ["127.0.0.1:8233:8233"]
    healthcheck:
      test: temporal operator cluster health --address 127.0.0.1:7233
      interval: 10s
      timeout: 30s
      start_period: 5m
    depends_on: { chown: { condition: service_completed_successfully } }

  # Docker creates volumes for root. This gives them to the user of the other services, and exits.
  chown:
    <<: *hardened
    image: valkey/valkey:9.0
    entrypoint: [chown, "10001:10001", /var/lib/redis, /var/lib/temporal]
    user: "0:0"
    cap_add: [CHOWN]
    network_mode: none
    restart: "no"
    volumes: ["valkey:/var/lib/redis", "temporal:/var/lib/temporal"]

secrets:
  store-password: { file: ./secrets/store-password }

volumes:
  valkey:
  temporal:
