# The base images are arguments, so that a mirror or a local image can replace them.
# The classic builder and BuildKit both take this file.
ARG RUNTIME_IMAGE=debian:trixie-slim
ARG BUILDER_IMAGE=rust:1.95-slim-trixie

# The final image without its copied files. It comes first, so that `--target runtime-base` builds nothing else.
FROM ${RUNTIME_IMAGE} AS runtime-base
# A new named volume takes its owner from the folder it is mounted on: without this the program could not write there.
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
# `dev` compiles in less time, to a slower program with more checks.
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
# The public CAs, for the keys of token issuers. The slim image has none.
COPY --from=builder /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=builder /holdfast /usr/local/bin/holdfast
COPY LICENSE THIRD-PARTY-NOTICES /usr/share/doc/holdfast/
