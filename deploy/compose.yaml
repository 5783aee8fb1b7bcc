# For a new cluster, use compose/production.yaml or compose/laptop.yaml (docs/operating/compose.md), which replace this file.
#
# One datacenter: its Redis, a server and a worker, from this checkout after `npm ci && npm run build`. Temporal runs elsewhere
# (EPOXY_TEMPORAL). Secrets and addresses come from the file .env beside this one:
#   EPOXY_NAME=paris
#   EPOXY_PEER_URL=http://10.4.0.1:7111
#   EPOXY_API_URL=http://10.4.0.1:7110
#   EPOXY_PEER_SECRET=…
#   EPOXY_ADMIN_TOKEN=…
#   EPOXY_WRITE_TOKEN=…
#   EPOXY_READ_TOKEN=…
#   EPOXY_TEMPORAL=10.4.0.9:7233
#   REDIS_MAXMEMORY=4gb
# REDIS_MAXMEMORY is at most two thirds of the machine's memory. Beyond it Redis refuses writes. Without it the system would kill Redis.
# While you rotate a token (SECURITY.md), put the second token of its scope into a config file, for example epoxy.json beside this one:
#   EPOXY_CONFIG=/srv/epoxy/deploy/epoxy.json
# Start the first datacenter of a new cluster once with EPOXY_BOOTSTRAP=true. Then remove it from .env and run `docker compose up -d`
# again, since a container keeps the environment that it was created with.
# Without `name` the project would be named after the folder. Another project in a folder of that name would then take over this Redis.
# A second cluster on this machine needs its own COMPOSE_PROJECT_NAME and its own ports.
name: epoxy
x-epoxy: &epoxy
  image: node:24-bookworm # the slim image has no CA certificates, which a worker needs for a Temporal with TLS
  user: node # must be able to read the checkout
  working_dir: /srv/epoxy
  env_file: .env
  environment:
    EPOXY_REDIS: redis://redis:6379
    EPOXY_API_LISTEN: 0.0.0.0:7110
    EPOXY_PEER_LISTEN: 0.0.0.0:7111
    EPOXY_METRICS_LISTEN: 0.0.0.0:7119 # for the worker; a server serves its metrics on its API port
  volumes: ["../:/srv/epoxy:ro"]
  depends_on: { redis: { condition: service_healthy } }
  restart: always
  logging: { driver: local } # rotates the logs, which share a disk with Redis
  stop_grace_period: 20s
services:
  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always --save "" --maxmemory-policy noeviction --maxmemory ${REDIS_MAXMEMORY:?}
    volumes: ["redis:/data"]
    # While Redis loads its append-only file, it responds, but not with PONG. That can take a long time and is not a failure.
    healthcheck:
      test: ["CMD-SHELL", "redis-cli ping | grep -q PONG"]
      interval: 2s
      timeout: 2s
      retries: 30
      start_period: 1h
    restart: always
    logging: { driver: local }
  server:
    <<: *epoxy
    command: ["node", "cli/epoxy.mjs", "server"]
    ports: ["7110:7110", "7111:7111"]
  worker:
    <<: *epoxy
    command: ["node", "cli/epoxy.mjs", "worker"]
    ports: ["7119:7119"]
volumes:
  redis:
