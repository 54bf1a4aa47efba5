# The five nodes of docker/compose.yaml; each has its name and its address from the
# environment. `subak config example` explains every field.
cluster: {name: compose}
gossip:
  seeds: ["ams.wan:7946", "fra.wan:7946", "iad.wan:7946"]
  # This key is public. For anything but a demo, generate one with subak keygen.
  keys: ["ZG9ja2VyL2NvbXBvc2UueWFtbCBkZW1vIGtleSAhISE="]
  profile: lan
# These tokens are public too.
admin: {listen: "0.0.0.0:7947", token_file: admin.token, read_token_file: read.token}
nodes:
  - {name: ams, weight: 55}
  - {name: fra, weight: 80}
  - {name: iad, weight: 95}
  - {name: gru, weight: 45}
  - {name: sin, weight: 45}
budgets:
  - name: origin
    limit: 600/s
    burst: 500ms
    insurance: 10%
    tenants: {fair: true}
    classes:
      - {name: confirmed, reserve: 60%}
      - {name: uncleared, reserve: 40%}
listeners:
  - name: edge
    listen: 0.0.0.0:8080
    backends: [{url: "http://origin:8080"}]
    # The load generator stands for a proxy that authenticates clients. It names no tenant.
    trusted_hops: 1
    trusted_peers: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16]
    tenant: {header: X-Tenant, key: X-Api-Key}
    default: {budget: origin, class: uncleared}
    rules:
      - {match: {path: "/confirmed/*"}, budget: origin, class: confirmed}
