# The name by which the replicas find each other. The selector must fit your pods.
apiVersion: v1
kind: Service
metadata: {name: ratelimit-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a replica fetches its counts before it is ready
  selector: {app: ratelimit}
  ports: [{name: tcp-gossip, port: 7946}]
