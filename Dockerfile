# The base images are arguments, so that a mirror or a local image can replace them.
# This file works with both the classic builder and BuildKit.
ARG RUNTIME_IMAGE=debian:trixie-slim
ARG BUILDER_IMAGE=rust:1.100-slim-trixie

# The final image without its copied files. It comes first, so that `--target runtime-base` builds nothing else.
FROM ${RUNTIME_IMAGE} AS runtime-base
# A new named volume inherits the owner of its mount point. Without this, the node could not write to it.
RUN install -d -o 65532 -g 65532 -m 0750 /var/lib/holdfast
ENV HOLDFAST_DATA_DIR=/var/lib/holdfast \
    HOLDFAST_LISTEN=[::]:7101 \
    HOLDFAST_PEER_LISTEN=[::]:7201
USER 65532:65532
VOLUME /var/lib/holdfast
EXPOSE 7101 7201
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/holdfast"]
CMD ["serve"]

FROM ${BUILDER_IMAGE} AS builder
# The script engine of the Redis port is C++.
RUN command -v c++ || { apt-get update && apt-get install -y --no-install-recommends g++; }
# `dev` compiles faster, but produces a slower binary with debug assertions.
ARG CARGO_PROFILE=release
WORKDIR /src
# .dockerignore reduces these directories to the files that the build reads.
COPY Cargo.toml Cargo.lock ./
COPY benches benches
COPY examples examples
COPY scripts scripts
COPY tests tests
COPY crates crates
RUN scripts/build-static "${CARGO_PROFILE}" /holdfast

FROM runtime-base AS runtime
# Public CA certificates, needed to fetch token issuers' keys over HTTPS. The slim image has none.
COPY --from=builder /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=builder /holdfast /usr/local/bin/holdfast
COPY LICENSE THIRD-PARTY-NOTICES /usr/share/doc/holdfast/
