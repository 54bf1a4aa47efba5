# listeners.yaml
listeners:
  - name: nginx
    listen: 127.0.0.1:8081
    check: {enabled: true, path: /v1/check, refusal_status: 403}
    trusted_hops: 1
    trusted_peers: [127.0.0.1/32]
    default: {budget: origin, class: uncleared}
    rules:
      - match: {method: [POST], path: "/api/*"}
        budget: origin
        class: confirmed
  - name: proxies # Caddy, Traefik
    listen: 127.0.0.1:8082
    check: {enabled: true, path: /v1/check, refusal_status: 429}
    trusted_hops: 1
    trusted_peers: [127.0.0.1/32]
    default: {budget: origin, class: uncleared}
    rules:
      - match: {method: [POST], path: "/api/*"}
        budget: origin
        class: confirmed
