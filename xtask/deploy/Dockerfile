# The Ottla image. Build it in the repository's root:
#
#   docker build -f xtask/deploy/Dockerfile --build-arg OTTLA_COMMIT="$(git rev-parse HEAD)" -t ottla .

# The build and the image use Debian 12, so that the binary finds the glibc that it was linked against.
FROM docker.io/library/rust:1.95-bookworm AS build

# RocksDB's bindings need libclang; AWS-LC needs only the image's C compiler.
# Profile-guided optimisation needs llvm-tools.
# Debian removes old package versions, so none is pinned.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends libclang-dev \
    && rm -rf /var/lib/apt/lists/* \
    && rustup component add llvm-tools

WORKDIR /src
COPY . .
ARG OTTLA_COMMIT=""
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/root/.cache/ottla,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    OTTLA_COMMIT="$OTTLA_COMMIT" cargo xtask pgo \
    && install -D target/pgo/ottla /rootfs/usr/local/bin/ottla \
    && objcopy --only-keep-debug /rootfs/usr/local/bin/ottla /ottla-image.debug \
    && objcopy --strip-all --add-gnu-debuglink /ottla-image.debug /rootfs/usr/local/bin/ottla \
    && install -d /rootfs/usr/share/doc/ottla \
    && cargo xtask notices >/rootfs/usr/share/doc/ottla/third-party-notices.txt

# A new volume takes the owner of its mount point. /var/lib/kafka/data is the volume of Kafka's images.
RUN install -d -o 1000 -g 1000 /rootfs/var/lib/ottla /rootfs/var/lib/kafka/data \
    && install -D -m 644 LICENSE /rootfs/usr/share/doc/ottla/LICENSE

# The binary's symbols, which `--target symbols --output DIRECTORY` exports.
FROM scratch AS symbols
COPY --from=build /ottla-image.debug /

# glibc, libstdc++ and the public certificate authorities, without a shell or a package manager.
FROM gcr.io/distroless/cc-debian12:nonroot

ARG OTTLA_COMMIT=""
LABEL org.opencontainers.image.title="Ottla" \
      org.opencontainers.image.description="A Kafka-compatible replicated log broker" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.revision="$OTTLA_COMMIT"

COPY --from=build /rootfs/ /

# Selects a container's default listeners, which any variable, file or flag overrides.
ENV OTTLA_IN_CONTAINER=true
# The user of the apache/kafka image. It is numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# The default log directory is ./data.
WORKDIR /var/lib/ottla
VOLUME ["/var/lib/ottla"]
# Clients, controllers and the admin port.
EXPOSE 9092 9093 9644

HEALTHCHECK --interval=5s --timeout=15s --start-period=5m --retries=3 CMD ["/usr/local/bin/ottla", "probe", "ready"]
ENTRYPOINT ["/usr/local/bin/ottla"]
CMD ["start"]
