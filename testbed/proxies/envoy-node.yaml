# envoy-node.yaml
envoy:
  - name: envoys
    listen: 127.0.0.1:8083
    default: {budget: origin, class: uncleared}
    client_key: remote_address # a client's retries are not new demand
    rls: true
    quota: {enabled: true, ttl: 10s} # RLQS only; needs gossip.term: 13s on all nodes
    domains:
      - name: edge
        budget: origin
        class: uncleared
        rules:
          - {match: {path: "/api/*"}, class: confirmed}
