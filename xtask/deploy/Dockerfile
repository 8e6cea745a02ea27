# The Ottla image. Build it in the repository's root, from source or from an existing binary:
#
#   docker build -f broker/deploy/Dockerfile --build-arg OTTLA_COMMIT="$(git rev-parse HEAD)" -t ottla .
#   docker build -f broker/deploy/Dockerfile --target prebuilt --build-context binary=DIRECTORY -t ottla .

# Another base needs bash, and the packages of the stage `packages`.
ARG BASE=packages

# The build and the image use Debian 12, so that the binary finds the glibc that it was linked against.
FROM docker.io/library/rust:1.95-bookworm AS build

# RocksDB's bindings need libclang; AWS-LC needs only the image's C compiler.
# Debian removes old package versions, so none is pinned.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libclang-dev \
    && rm -rf /var/lib/apt/lists/*

WORKDIR /src
COPY . .
ARG OTTLA_COMMIT=""
# `pgo` compiles twice, with a training run in between.
ARG PROFILE=production
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/root/.cache/ottla,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    if [ "$PROFILE" = pgo ]; then \
        rustup component add llvm-tools && cargo xtask pgo \
        && install -D target/pgo/ottla /rootfs/usr/local/bin/ottla; \
    else \
        cargo xtask cargo install --locked --path broker --profile "$PROFILE" --no-track --root /rootfs/usr/local; \
    fi \
    && objcopy --only-keep-debug /rootfs/usr/local/bin/ottla /ottla-image.debug \
    && objcopy --strip-all --add-gnu-debuglink /ottla-image.debug /rootfs/usr/local/bin/ottla \
    && install -d /rootfs/usr/share/doc/ottla \
    && cargo xtask notices >/rootfs/usr/share/doc/ottla/third-party-notices.txt

# The binary's symbols, which `--target symbols --output DIRECTORY` exports.
FROM scratch AS symbols
COPY --from=build /ottla-image.debug /

# Health checks and init scripts for Kafka's images use a shell, nc and curl.
FROM docker.io/library/debian:12-slim AS packages
ARG PACKAGES="ca-certificates curl libgssapi-krb5-2 netcat-openbsd"
# hadolint ignore=DL3008,SC2086
RUN apt-get update \
    && apt-get install --yes --no-install-recommends $PACKAGES \
    && rm -rf /var/lib/apt/lists/*

# Everything but the binary.
# hadolint ignore=DL3006
FROM $BASE AS runtime

COPY broker/deploy/image/ /usr/local/lib/ottla/
COPY LICENSE /usr/share/doc/ottla/
RUN ["bash", "/usr/local/lib/ottla/install.sh"]

ARG OTTLA_COMMIT=""
LABEL org.opencontainers.image.title="Ottla" \
      org.opencontainers.image.description="A Kafka-compatible replicated log broker" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.revision="$OTTLA_COMMIT"

# Selects a container's defaults, which any variable, file or flag overrides.
ENV OTTLA_IN_CONTAINER=true
# Copies of cp-kafka's start scripts build their paths from this variable.
ENV COMPONENT=kafka
# The user of the apache/kafka image. It is numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# The default log directory is ./data. A further volume could hide the data that a user has there.
WORKDIR /var/lib/ottla
VOLUME ["/var/lib/ottla"]
# Clients, controllers and the admin port.
EXPOSE 9092 9093 9644

HEALTHCHECK --interval=5s --timeout=15s --start-period=5m --retries=3 CMD ["/usr/local/lib/ottla/health-check.sh"]
ENTRYPOINT ["/usr/local/lib/ottla/entrypoint.sh"]
CMD ["start"]

FROM runtime AS prebuilt
# hadolint ignore=DL3022
COPY --from=binary ottla /usr/local/bin/ottla
# A binary for a newer system, or with a shared RocksDB, fails here.
RUN ["ottla", "--version"]

FROM runtime
COPY --from=build /rootfs/ /
