# Weft in a container. From the top of the repository:
#
#     docker build -f deploy/Dockerfile -t weft .
#     docker build -f deploy/Dockerfile --target ffmpeg -t weft:ffmpeg .
#
# It needs BuildKit, which is the default builder since Docker 23.
# For both processors: docker buildx build --platform linux/amd64,linux/arm64 …
# The base images can be overridden: --build-arg BUILD=registry.example/rust:1.100-trixie

# Provides Rust and a C compiler.
ARG BUILD=rust:1.100-trixie
# Provides the C library of the same Debian release, without a shell or package manager.
ARG BASE=gcr.io/distroless/cc-debian13
# Provides the same C library, a shell and apt.
ARG FFMPEG_BASE=debian-slim

# Dependabot reads no ARG. From this line it proposes the next Debian release, to which all three must then move.
FROM debian:13-slim AS debian-slim

# The compiler always runs natively. Emulating it would take hours.
FROM --platform=${BUILDPLATFORM:-linux} ${BUILD} AS build
ARG BUILDARCH
ARG TARGETARCH
WORKDIR /src
COPY . .
# Downloads and compiled crates stay in the builder's cache. Builds take turns, because Cargo's lock is outside of it.
RUN --mount=type=cache,id=weft-registry,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=weft-build,target=/cache,sharing=locked \
    deploy/packaging/image-build "$BUILDARCH" "$TARGETARCH"
# A new volume inherits its mount point's owner, so create the folders for state and recordings here.
RUN mkdir -p /state/weft/recordings

# The same image with ffmpeg and a shell, for transcoding and the commands of hooks.
FROM ${FFMPEG_BASE} AS ffmpeg
# va-driver-all has the drivers for Intel and AMD. NVIDIA's runtime adds its own, as the variable asks.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates ffmpeg va-driver-all && rm -rf /var/lib/apt/lists/*
ENV NVIDIA_DRIVER_CAPABILITIES=compute,video,utility
# The rest repeats the stage below, because a stage has only one base.
COPY --from=build /weft /usr/local/bin/weft
COPY --from=build --chown=10554:10554 /state/ /var/lib/
USER 10554:10554
WORKDIR /var/lib/weft
VOLUME /var/lib/weft
EXPOSE 8554/tcp 8322/tcp 1935/tcp 1936/tcp 8888/tcp 8889/tcp 9996/tcp 9997/tcp 9998/tcp 8700/tcp 8000/udp 8001/udp 8004/udp 8005/udp 8189/udp 8890/udp 8700/udp 8701/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["weft", "health"]
ENTRYPOINT ["weft"]

# The last stage is the default.
FROM ${BASE} AS minimal
COPY --from=build /weft /usr/local/bin/weft
COPY --from=build --chown=10554:10554 /state/ /var/lib/
# A fixed numeric id, so that host folders can be assigned to it.
USER 10554:10554
WORKDIR /var/lib/weft
VOLUME /var/lib/weft

# TCP: RTSP, RTSPS, RTMP, RTMPS, HLS, WebRTC, playback, API, metrics, cluster. UDP: (S)RTP, (S)RTCP, WebRTC, SRT, cluster, relays.
EXPOSE 8554/tcp 8322/tcp 1935/tcp 1936/tcp 8888/tcp 8889/tcp 9996/tcp 9997/tcp 9998/tcp 8700/tcp 8000/udp 8001/udp 8004/udp 8005/udp 8189/udp 8890/udp 8700/udp 8701/udp

# Checks liveness only, regardless of the state of the cluster.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["weft", "health"]

ENTRYPOINT ["weft"]
