# From 3 to 30 gateways that together send at most 300 requests/s to the Service "origin".
autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 30}
# Gossip CPU grows with the number of pods, so a small CPU request would make each scale-up trigger another.
resources:
  requests: {cpu: 500m}
config:
  nodes: auto
  budgets:
    - {name: origin, limit: 300/s}
  listeners:
    - name: web
      listen: 0.0.0.0:8080
      backends: [{url: "http://origin:8080"}]
      default: {budget: origin}
