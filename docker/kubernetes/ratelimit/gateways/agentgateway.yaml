# Limits each client address on the HTTPRoute shop. With unit: Tokens it counts a model's tokens.
apiVersion: agentgateway.dev/v1alpha1
kind: AgentgatewayPolicy
metadata: {name: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
  traffic:
    rateLimit:
      global:
        domain: shop
        backendRef: {name: ratelimit, port: 8081}
        descriptors: [{unit: Requests, entries: [{name: remote_address, expression: source.address}]}]
