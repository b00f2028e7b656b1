# A three-node cluster on one machine. See docs/operate/compose.md
# `version:` is omitted because Compose 1.29 and later do not need it.
x-node: &node
  image: ${HOLDFAST_IMAGE:-holdfast:latest}
  depends_on:
    certs: { condition: service_completed_successfully }
  restart: unless-stopped
  # Enough time to transfer leadership and finish in-flight requests.
  stop_grace_period: 30s
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  mem_limit: ${HOLDFAST_MEMORY_LIMIT:-2g}
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    # Unset HOLDFAST_CERTS, so that an invalid new certificate file does not mark a working node as unhealthy.
    test: [CMD, env, -u, HOLDFAST_CERTS, holdfast, healthcheck, --url, "https://127.0.0.1:7101/readyz"]
    interval: 2s
    timeout: 5s
    retries: 3
    start_period: 30s
  logging: &logging
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

x-environment: &environment
  HOLDFAST_LISTEN: "[::]:7101"
  HOLDFAST_PEER_LISTEN: "[::]:7201"
  HOLDFAST_DATA_DIR: /var/lib/holdfast
  HOLDFAST_INITIAL_CLUSTER: 1=n1:7201,2=n2:7201,3=n3:7201
  # A browser reaches the nodes through their published ports.
  HOLDFAST_PAGE_URLS: https://127.0.0.1:${HOLDFAST_PORT_1:-7101},https://127.0.0.1:${HOLDFAST_PORT_2:-7102},https://127.0.0.1:${HOLDFAST_PORT_3:-7103}
  HOLDFAST_CERTS: /etc/holdfast/certs
  # The file says `tls = "only"`, unless an older release has recorded "both" in it. The variable overrides it.
  HOLDFAST_CONFIG: /etc/holdfast/certs/holdfast.toml
  HOLDFAST_TLS: ${HOLDFAST_TLS:-}
  HOLDFAST_MAX_CLUSTER_VERSION: ${HOLDFAST_MAX_CLUSTER_VERSION:-}
  HOLDFAST_TABLE_MAX_MEMORY: ${HOLDFAST_TABLE_MAX_MEMORY:-}

# Only these services see the CA's key.
x-certs: &certs
  image: ${HOLDFAST_IMAGE:-holdfast:latest}
  environment:
    HOLDFAST_TLS: ${HOLDFAST_TLS:-}
  user: "0:0"
  network_mode: none
  read_only: true
  cap_drop: [ALL]
  # Needed to set the owner of each certificate directory.
  cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
  security_opt: ["no-new-privileges:true"]
  volumes:
    - ./deploy/compose:/scripts:ro,z
    - ${HOLDFAST_CERTS_OUT:-./certs}:/out:z
    - ca:/ca
    - n1-certs:/nodes/n1
    - n2-certs:/nodes/n2
    - n3-certs:/nodes/n3
    # The image declares this path as a volume. Without a mount, each container would leave an anonymous volume behind.
    - n1-data:/var/lib/holdfast:ro

services:
  # Creates or renews the certificates, then exits.
  certs:
    <<: *certs
    # Only this service builds the shared image, because concurrent builds would conflict.
    build:
      context: .
      args:
        RUNTIME_IMAGE: ${HOLDFAST_RUNTIME_IMAGE:-debian:trixie-slim}
        BUILDER_IMAGE: ${HOLDFAST_BUILDER_IMAGE:-rust:1.100-slim-trixie}
        CARGO_PROFILE: ${HOLDFAST_CARGO_PROFILE:-release}
    entrypoint: [/bin/sh, /scripts/make-certs]
  # Renews the certificates while the cluster runs.
  renew-certs:
    <<: *certs
    depends_on:
      certs: { condition: service_completed_successfully }
    entrypoint: [/bin/sh, /scripts/renew-certs]
    restart: unless-stopped
    logging: *logging
  n1:
    <<: *node
    hostname: n1
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "1"
      HOLDFAST_ADVERTISE: https://n1:7101
      HOLDFAST_PEER_ADVERTISE: n1:7201
    ports: ["127.0.0.1:${HOLDFAST_PORT_1:-7101}:7101"]
    volumes: ["n1-data:/var/lib/holdfast", "n1-certs:/etc/holdfast/certs:ro"]
  n2:
    <<: *node
    hostname: n2
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "2"
      HOLDFAST_ADVERTISE: https://n2:7101
      HOLDFAST_PEER_ADVERTISE: n2:7201
    ports: ["127.0.0.1:${HOLDFAST_PORT_2:-7102}:7101"]
    volumes: ["n2-data:/var/lib/holdfast", "n2-certs:/etc/holdfast/certs:ro"]
  n3:
    <<: *node
    hostname: n3
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "3"
      HOLDFAST_ADVERTISE: https://n3:7101
      HOLDFAST_PEER_ADVERTISE: n3:7201
    ports: ["127.0.0.1:${HOLDFAST_PORT_3:-7103}:7101"]
    volumes: ["n3-data:/var/lib/holdfast", "n3-certs:/etc/holdfast/certs:ro"]

# Volume names start with the project name from .env (holdfast_n1-data), regardless of the checkout's directory name.
volumes:
  n1-data:
  n2-data:
  n3-data:
  ca:
  n1-certs:
  n2-certs:
  n3-certs:
