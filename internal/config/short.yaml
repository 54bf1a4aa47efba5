# One node, one limit. Start it with: subak run --config subak.yaml
cluster: {name: edge, single: true}
node: {name: one}
nodes: [{name: one}]
gossip: {listen: "127.0.0.1:7946"}
budgets:
  - {name: api, limit: 500/s, tenants: {fair: true}}
listeners:
  - {name: web, listen: "127.0.0.1:8080", budget: api, backends: [{url: "http://127.0.0.1:9000"}],
     tenant: {header: X-Tenant, key: X-Api-Key}, trusted_peers: [127.0.0.1/32]} # optional; your proxy must overwrite X-Tenant
