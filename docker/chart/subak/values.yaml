# docs/operate/kubernetes.md is the manual; examples/ has complete values files.

image:
  # There is no public image. Load the release's image tarball on your machines, or
  # push it to your registry and name it here.
  repository: subak
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Prefix of all object names. Default: the release name, with -subak unless it has that.
fullnameOverride: ""

# The number of pods. Unless config.nodes is auto, it also sets the membership roster: change it
# only here, and by less than a factor of two when scaling up. A PoP ignores it and has one pod.
replicas: 3

# A HorizontalPodAutoscaler in place of replicas. It needs config.nodes: auto, which makes
# the pods a Deployment without volumes.
autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  # Default: 80 % of the CPU request.
  metrics: []
  behavior: {}

# A Secret with the entries gossip-keys and admin-token, which exists or comes from a parent chart.
# Default: named like the StatefulSet. The chart never generates keys, so no upgrade can replace them.
secretName: ""

# Subak's configuration, as `subak config example` explains it. It needs budgets, key_limits
# or limit_api. A limit_api that is not on loopback gets the Service NAME-limit-api, and needs the
# Secret's entry limit-api-token, and tls or trusted_peers.
# The chart fills in the node's name, addresses and paths and, unless this is a PoP,
# the roster and the seeds. Quote a text such as "no", "1.10" or "0123", which Helm would change.
#
# helm install also sets membership.without_majority to witness, so that the pods start
# and recover by themselves; helm upgrade keeps a witness, and adds none. Write the field
# yourself for helm template and Argo CD, which cannot tell a new release from an old one.
config: {}

# The address that gossip and the admin interface bind to; "::" for IPv6 pods.
bindAddress: 0.0.0.0

# Makes this release one node of a Subak cluster that spans Kubernetes clusters.
pop:
  # This node's name in config.nodes. Empty: all nodes are pods of this release.
  name: ""
  # How the other PoPs reach its gossip port: LoadBalancer, NodePort or HostPort.
  expose: LoadBalancer
  # The DNS name or IP address that the other PoPs use. Required for a LoadBalancer; otherwise
  # the default is the address of the pod's machine.
  advertise: ""
  # The port that the other PoPs use, for UDP and TCP.
  port: 7946
  # One Service for each protocol, for load balancers that cannot mix them. Give both
  # the same address by your provider's annotations.
  splitProtocols: false
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# The Service for clients. It has the port of each entry of config.listeners and
# config.envoy that is not on loopback, and never the admin port.
service:
  type: ClusterIP
  annotations: {}
  # Local preserves client addresses behind a LoadBalancer or NodePort.
  externalTrafficPolicy: ""
  # ServicePorts of extraContainers.
  extraPorts: []

# Kubernetes does not allow these to change after the installation.
persistence:
  # Without volumes, a new pod gets its base only while a majority of the roster is ready.
  enabled: true
  storageClass: ""
  # The state is far smaller, but many providers have no smaller volume.
  size: 1Gi

# Jobs that check the configuration and change the roster in the right order. They must reach
# port 7947 of the pods.
hooks:
  enabled: true
  # How long a Job waits for a change to come into force.
  timeout: 2m
  # For a service mesh, whose sidecar must be a native one or absent, because a Job must exit.
  # The Jobs get none of the pods' annotations, and none of their labels that request a sidecar.
  podAnnotations: {}
  podLabels: {}

# Sized from docs/reference/measurements.md for a lightly loaded node. There is no CPU limit, because
# a throttled node is late to renew its loans (capacity leases).
resources:
  requests: {cpu: 100m, memory: 96Mi}
  limits: {memory: 512Mi}

# How long a terminating pod keeps serving while it is removed from the Services. After that,
# responses in flight have config.node.drain (default 8s). The pod's grace period covers both.
# A gateway to language models needs drain: 15m, as in the file from subak init.
shutdownDelaySeconds: 5

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Closes every port but those of the Service for clients and of the limit API. Gossip stays open
# to the other nodes, and the admin port to the chart's Jobs and to adminFrom.
networkPolicy:
  enabled: false
  # NetworkPolicyPeers, such as your Prometheus.
  adminFrom: []

# These two options need the Prometheus Operator. Prometheus sends the Secret's entry read-token, which
# grants read-only access.
serviceMonitor:
  enabled: false
  interval: 5s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
# A ConfigMap for Grafana's dashboard sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# On OpenShift, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  # Lets that user write the volume and read the Secret.
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# An existing account for the pods; all their containers get its token. Default: with a
# witness the chart makes one, whose token only the Subak container gets.
serviceAccountName: ""
rbac:
  # The Role and RoleBinding that a witness needs. false if somebody else must create them.
  create: true
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Default: spread over machines and zones where possible.
topologySpreadConstraints: []

# Your application or proxy. Subak is then a native sidecar: your containers start when it is
# ready, and it stops last.
extraContainers: []
# How long those containers may take to stop. It is added to the pod's grace period.
extraContainersGraceSeconds: 30
extraVolumes: []
# For the Subak container, such as TLS certificates under /etc/tls.
extraVolumeMounts: []
extraEnv: []
