# Opens the Redis port and the Sentinel port of each node: docs/operate/compose.md
x-redis: &redis
  HOLDFAST_REDIS_LISTEN: "[::]:6379"
  HOLDFAST_SENTINEL_LISTEN: "[::]:26379"
  # The Redis that this cluster replaces, if any.
  HOLDFAST_REDIS_UPSTREAM: ${HOLDFAST_REDIS_UPSTREAM:-}

services:
  n1:
    environment: *redis
    ports: ["127.0.0.1:${HOLDFAST_REDIS_PORT_1:-17301}:6379"]
  n2:
    environment: *redis
    ports: ["127.0.0.1:${HOLDFAST_REDIS_PORT_2:-17302}:6379"]
  n3:
    environment: *redis
    ports: ["127.0.0.1:${HOLDFAST_REDIS_PORT_3:-17303}:6379"]
