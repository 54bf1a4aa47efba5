# For Envoy Gateway's namespace: the name by which its rate limit pods find each other.
apiVersion: v1
kind: Service
metadata: {name: envoy-ratelimit-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: envoy-ratelimit}
  ports: [{name: tcp-gossip, port: 7946}]
