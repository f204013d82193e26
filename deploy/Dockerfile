# Weft in a container. From the top of the repository:
#
#     docker build -f deploy/Dockerfile -t weft .
#
# Either base can be another one: --build-arg BUILD=registry.example/rust:1.95-bookworm

# Rust and a C compiler.
ARG BUILD=rust:1.95-bookworm
# The C library of the same Debian and little else: no shell, no package manager.
ARG BASE=gcr.io/distroless/cc-debian12

FROM ${BUILD} AS build
WORKDIR /src
COPY . .
# Symbols stay, so that a panic names its functions.
RUN CARGO_PROFILE_RELEASE_STRIP=debuginfo cargo build --release --locked --bin weft
# Copied with its owner, so that a new volume belongs to the user; also one for recordings alone.
RUN mkdir -p /state/weft/recordings

FROM ${BASE}
COPY --from=build /src/target/release/weft /usr/local/bin/weft
COPY --from=build --chown=10554:10554 /state/ /var/lib/
# A fixed number, so that folders can be given to it. It has no name and needs none.
USER 10554:10554
WORKDIR /var/lib/weft
VOLUME /var/lib/weft

# RTSP, RTSPS, RTMP, RTMPS, HLS, WebRTC, playback, API, other nodes; RTP and RTCP, WebRTC, other nodes and their media.
EXPOSE 8554/tcp 8322/tcp 1935/tcp 1936/tcp 8888/tcp 8889/tcp 9996/tcp 9997/tcp 8700/tcp 8000/udp 8001/udp 8189/udp 8700/udp 8701/udp

# It answers as long as the process lives, whatever its cluster does.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5s CMD ["weft", "health"]

ENTRYPOINT ["weft"]
