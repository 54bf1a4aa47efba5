# Limits each client address on one Mapping.
apiVersion: getambassador.io/v3alpha1
kind: RateLimitService
metadata: {name: ratelimit}
spec: {service: "ratelimit.default:8081", protocol_version: v3, domain: shop}
---
apiVersion: getambassador.io/v3alpha1
kind: Mapping
metadata: {name: shop}
spec:
  hostname: shop.example.com
  prefix: /
  service: shop
  labels:
    shop: [{by_client: [{remote_address: {key: remote_address}}]}]
