# Static configuration: add this to yours.
entryPoints:
  web: # stands for your own entry points, which stay as they are
    address: :80
  subak: # receives Traefik's own checks and forwards them to Subak
    address: 127.0.0.1:8084
    forwardedHeaders:
      trustedIPs: [127.0.0.1/32]
      notAppendXForwardedFor: true
ping:
  manualRouting: true
providers:
  file:
    filename: /etc/traefik/site.yaml
