# The service for Envoy AI Gateway's QuotaPolicy, in the namespace envoy-gateway-system.
# It needs the Secret subak: docs/guides/ratelimit.md.
apiVersion: v1
kind: Service
metadata: {name: envoy-ai-gateway-ratelimit}
spec:
  selector: {app: envoy-ai-gateway-ratelimit}
  ports: [{name: grpc, port: 8081}]
---
apiVersion: v1
kind: Service
metadata: {name: quota-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: envoy-ai-gateway-ratelimit}
  ports: [{name: tcp-gossip, port: 7946}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: envoy-ai-gateway-ratelimit}
spec:
  replicas: 3
  selector: {matchLabels: {app: envoy-ai-gateway-ratelimit}}
  template:
    metadata:
      labels: {app: envoy-ai-gateway-ratelimit}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: ratelimit
          image: subak:dev
          command: [/bin/ratelimit]
          env:
            - {name: SUBAK_PEERS, value: quota-peers}
            - {name: SUBAK_CLUSTER_NAME, value: quota} # the namespace has a second service
            - {name: SUBAK_GOSSIP_KEY_FILE, value: /keys/gossip-keys}
            - {name: CONFIG_TYPE, value: GRPC_XDS_SOTW}
            - {name: CONFIG_GRPC_XDS_SERVER_URL, value: "ai-gateway-controller.envoy-ai-gateway-system:18002"}
            - {name: CONFIG_GRPC_XDS_NODE_ID, value: envoy-ai-gateway-ratelimit}
            - {name: FORCE_START_WITHOUT_INITIAL_CONFIG, value: "true"} # there may be no policy yet
            - {name: USE_PROMETHEUS, value: "true"}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8081}
            - {name: metrics, containerPort: 9090}
          readinessProbe: {httpGet: {path: /healthcheck, port: http}, periodSeconds: 2}
          lifecycle: {preStop: {sleep: {seconds: 5}}} # until gateways stop calling this pod; needs Kubernetes 1.30
          resources: {requests: {cpu: 100m, memory: 128Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: keys, mountPath: /keys}]
      volumes: [{name: keys, secret: {secretName: subak, defaultMode: 288}}] # 0440
