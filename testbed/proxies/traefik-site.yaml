# Dynamic configuration: /etc/traefik/site.yaml.
http:
  middlewares:
    # Drop the client's copies: Subak refuses a check with both kinds of header.
    unforged:
      headers:
        customRequestHeaders:
          X-Original-URI: ""
          X-Original-Method: ""
    subak:
      forwardAuth:
        address: https://127.0.0.1:8084/v1/check?timeout=1500ms
        tls: {insecureSkipVerify: true} # Traefik's own certificate
        trustForwardHeader: false
        maxResponseBodySize: 1024
  routers:
    site:
      rule: Host(`example.com`)
      entryPoints: [web]
      middlewares: [unforged, subak]
      service: site
    subak:
      rule: Path(`/v1/check`)
      priority: 2000000001
      entryPoints: [subak]
      tls: {}
      service: subak-or-pass # write subak to fail closed, with a 502 or 504
    # Traefik also attaches your routers that name no entry points to this one, without
    # the middlewares and TLS options of your own entry points. These two hide them.
    subak-only:
      rule: PathPrefix(`/`)
      priority: 2000000000
      entryPoints: [subak]
      service: noop@internal
    subak-only-tls:
      rule: PathPrefix(`/`)
      priority: 2000000000
      entryPoints: [subak]
      tls: {}
      service: noop@internal
  services:
    site:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:9000
    subak-or-pass:
      failover:
        service: subak
        fallback: ping@internal # its 200 lets the request through
        errors:
          status: ["502", "504"]
    subak:
      loadBalancer:
        serversTransport: subak
        servers:
          - url: http://127.0.0.1:8082
  serversTransports:
    subak:
      maxIdleConnsPerHost: 200
      forwardingTimeouts:
        dialTimeout: 100ms
        responseHeaderTimeout: 1500ms
