# Five PoPs that share the capacity of one origin, and clients whose demand exceeds
# it. One command, from the top of the repository:
#
#   docker compose -f docker/compose.yaml up --build
#
# Prometheus and Grafana come with --profile observe. See docker/README.md.
#
# Networks: `wan` joins the nodes, and nothing else is on it, so that cutting it
# partitions them. Each PoP has a site network of its own with its node, the origin
# and the clients: a node that is cut off from its peers goes on serving.

x-files:
  - &config ./subak.yaml:/etc/subak/subak.yaml:ro
  - &admin-token ./admin.token:/etc/subak/admin.token:ro
  - &read-token ./read.token:/etc/subak/read.token:ro

x-node: &node
  image: ${SUBAK_IMAGE:-subak-cluster}
  command: ["run"]
  depends_on: [origin]
  # Enough for the node.drain of a model gateway. A node exits as soon as its last request ends.
  stop_grace_period: 16m

services:
  ams:
    <<: *node
    environment: {SUBAK_NODE: ams, SUBAK_GOSSIP_ADVERTISE: "10.207.7.11:7946"}
    volumes: [*config, *admin-token, *read-token, "ams:/var/lib/subak"]
    networks: {site-ams: {}, wan: {ipv4_address: 10.207.7.11, aliases: [ams.wan]}}
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:7951:7947"]
  fra:
    <<: *node
    environment: {SUBAK_NODE: fra, SUBAK_GOSSIP_ADVERTISE: "10.207.7.12:7946"}
    volumes: [*config, *admin-token, *read-token, "fra:/var/lib/subak"]
    networks: {site-fra: {}, wan: {ipv4_address: 10.207.7.12, aliases: [fra.wan]}}
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:7952:7947"]
  iad:
    <<: *node
    environment: {SUBAK_NODE: iad, SUBAK_GOSSIP_ADVERTISE: "10.207.7.13:7946"}
    volumes: [*config, *admin-token, *read-token, "iad:/var/lib/subak"]
    networks: {site-iad: {}, wan: {ipv4_address: 10.207.7.13, aliases: [iad.wan]}}
    ports: ["127.0.0.1:8083:8080", "127.0.0.1:7953:7947"]
  gru:
    <<: *node
    environment: {SUBAK_NODE: gru, SUBAK_GOSSIP_ADVERTISE: "10.207.7.14:7946"}
    volumes: [*config, *admin-token, *read-token, "gru:/var/lib/subak"]
    networks: {site-gru: {}, wan: {ipv4_address: 10.207.7.14, aliases: [gru.wan]}}
    ports: ["127.0.0.1:8084:8080", "127.0.0.1:7954:7947"]
  sin:
    <<: *node
    environment: {SUBAK_NODE: sin, SUBAK_GOSSIP_ADVERTISE: "10.207.7.15:7946"}
    volumes: [*config, *admin-token, *read-token, "sin:/var/lib/subak"]
    networks: {site-sin: {}, wan: {ipv4_address: 10.207.7.15, aliases: [sin.wan]}}
    ports: ["127.0.0.1:8085:8080", "127.0.0.1:7955:7947"]

  # Enforces no limit. It records every arrival and checks the arrivals against the bound.
  origin:
    build:
      context: ..
      dockerfile: docker/Dockerfile
      # prebuilt takes the binaries from bin/image/ and needs no base image.
      target: ${SUBAK_TARGET:-cluster}
    image: ${SUBAK_IMAGE:-subak-cluster}
    entrypoint: ["/usr/bin/traffic"]
    command: ["origin"]
    healthcheck: {disable: true}
    volumes: [*config, *admin-token, *read-token]
    networks: [site-ams, site-fra, site-iad, site-gru, site-sin]
    ports: ["127.0.0.1:7961:8081"]

  # The clients of all PoPs: cycles of calm, a flood at ams and a flash crowd at sin.
  load:
    image: ${SUBAK_IMAGE:-subak-cluster}
    entrypoint: ["/usr/bin/traffic"]
    command: ["load", "--cycle", "${SUBAK_CYCLE:-1m}"]
    healthcheck: {disable: true}
    depends_on: [ams, fra, iad, gru, sin, origin]
    volumes: [*config, *admin-token, *read-token]
    networks: [site-ams, site-fra, site-iad, site-gru, site-sin]
    ports: ["127.0.0.1:7962:8081"]

  prometheus:
    profiles: [observe]
    image: prom/prometheus:v2.53.0
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./chart/subak/files/alerts.yml:/etc/prometheus/alerts.yml:ro
    networks: [site-ams, site-fra, site-iad, site-gru, site-sin]
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    profiles: [observe]
    image: grafana/grafana-oss:11.1.0
    depends_on: [prometheus]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/subak.json
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./chart/subak/files/dashboard.json:/var/lib/grafana/dashboards/subak.json:ro
    networks: [site-ams]
    ports: ["127.0.0.1:3000:3000"]

networks:
  # Fixed addresses, so that a node that was cut off reconnects with the same address. If
  # the subnet is taken on your machine, change it here and in the nodes above.
  wan: {internal: true, ipam: {config: [{subnet: 10.207.7.0/24}]}}
  site-ams: {}
  site-fra: {}
  site-iad: {}
  site-gru: {}
  site-sin: {}

volumes: {ams: {}, fra: {}, iad: {}, gru: {}, sin: {}}
