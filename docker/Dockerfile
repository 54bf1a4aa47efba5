# The image of a Subak node: the static binary, and CA certificates for https backends.
#
#   docker build -f docker/Dockerfile -t subak .                  the node
#   docker build -f docker/Dockerfile --target ratelimit .        the same, starting as /bin/ratelimit
#   docker build -f docker/Dockerfile --target cluster .          and the traffic of the compose file
#   docker build -f docker/Dockerfile --target prebuilt .         the same from bin/image/, no base image needed
#
# The stages that need no base image come first: the classic builder builds
# all stages up to the requested one.
ARG GO=1.27

FROM scratch AS base
# Owned by the user below, so that a fresh volume is too.
COPY --chown=65532:65532 docker/data /var/lib/subak
ENV SUBAK_CONFIG=/etc/subak/subak.yaml SUBAK_CLUSTER_DATA_DIR=/var/lib/subak
USER 65532:65532
VOLUME /var/lib/subak
# Clients, gossip, admin.
EXPOSE 8080/tcp 7946/tcp 7946/udp 7947/tcp
# Liveness, not readiness: restarting a node that is in quarantine would not help it.
HEALTHCHECK --interval=5s --timeout=3s --start-period=10s --retries=3 CMD ["/usr/bin/subak", "health", "--live"]
ENTRYPOINT ["/usr/bin/subak"]
CMD ["run"]

FROM base AS prebuilt
COPY bin/image/ca-certificates.crt /etc/ssl/certs/
COPY bin/image/subak bin/image/traffic /usr/bin/

FROM golang:${GO} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=docker
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/subak ./cmd/subak \
 && CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /out/traffic ./docker/traffic \
 && mkdir /links && ln -s /usr/bin/subak /links/ratelimit

FROM base AS certified
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/

FROM certified AS cluster
COPY --from=build /out/ /usr/bin/

FROM certified AS binary
COPY --from=build /out/subak /usr/bin/subak
COPY --from=build /links/ /bin/

FROM binary AS ratelimit
EXPOSE 8081/tcp 6070/tcp
ENTRYPOINT ["/bin/ratelimit"]
CMD []

FROM binary AS node
