# Contour's own configuration also needs, with the Service's namespace:
#   rateLimitService: {extensionService: default/ratelimit, domain: shop}
apiVersion: projectcontour.io/v1alpha1
kind: ExtensionService
metadata: {name: ratelimit}
spec: {protocol: h2c, services: [{name: ratelimit, port: 8081}]}
---
apiVersion: projectcontour.io/v1
kind: HTTPProxy
metadata: {name: shop}
spec:
  virtualhost:
    fqdn: shop.example.com
    rateLimitPolicy: {global: {descriptors: [{entries: [{remoteAddress: {}}]}]}}
  routes: [{services: [{name: shop, port: 80}]}]
