# Limits each client address on the HTTPRoute shop.
apiVersion: gateway.kgateway.dev/v1alpha1
kind: GatewayExtension
metadata: {name: ratelimit}
spec:
  rateLimit: {domain: shop, grpcService: {backendRef: {name: ratelimit, port: 8081}}}
---
apiVersion: gateway.kgateway.dev/v1alpha1
kind: TrafficPolicy
metadata: {name: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
  rateLimit:
    global:
      extensionRef: {name: ratelimit}
      descriptors: [{entries: [{type: RemoteAddress}]}]
