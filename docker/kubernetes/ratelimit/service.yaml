# A whole rate limit service. It needs peers.yaml and the Secret subak: docs/guides/ratelimit.md.
apiVersion: v1
kind: ConfigMap
metadata: {name: ratelimit-config}
data:
  shop.yaml: |
    domain: shop
    descriptors:
      - key: remote_address
        rate_limit: {unit: minute, requests_per_unit: 100}
---
apiVersion: v1
kind: Service
metadata: {name: ratelimit}
spec:
  selector: {app: ratelimit}
  ports: [{name: grpc, port: 8081, appProtocol: kubernetes.io/h2c}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: ratelimit}
spec:
  maxUnavailable: 1 # a replica that leaves hands its counts to those that stay
  selector: {matchLabels: {app: ratelimit}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ratelimit}
spec:
  replicas: 3
  selector: {matchLabels: {app: ratelimit}}
  template:
    metadata:
      labels: {app: ratelimit}
      annotations:
        traffic.sidecar.istio.io/excludeInboundPorts: "7946"
        traffic.sidecar.istio.io/excludeOutboundPorts: "7946"
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: ratelimit}}}
      containers:
        - name: ratelimit
          image: subak:dev
          command: [/bin/ratelimit]
          env:
            - {name: SUBAK_PEERS, value: ratelimit-peers}
            - {name: SUBAK_GOSSIP_KEY_FILE, value: /keys/gossip-keys}
            - {name: RUNTIME_ROOT, value: /data}
            - {name: RUNTIME_SUBDIRECTORY, value: ratelimit}
            - {name: USE_PROMETHEUS, value: "true"}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 8081}
            - {name: metrics, containerPort: 9090}
          readinessProbe: {httpGet: {path: /healthcheck, port: http}, periodSeconds: 2}
          lifecycle: {preStop: {sleep: {seconds: 5}}} # until gateways stop calling this pod; needs Kubernetes 1.30
          resources: {requests: {cpu: 100m, memory: 128Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: config, mountPath: /data/ratelimit/config}
            - {name: keys, mountPath: /keys}
      volumes:
        - {name: config, configMap: {name: ratelimit-config}}
        - {name: keys, secret: {secretName: subak, defaultMode: 288}} # 0440
