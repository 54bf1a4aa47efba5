# Every option of the chart, and values that Helm's YAML reader changes.
image: {repository: team/subak, tag: "1.10"}
imagePullSecrets: [{name: pull}]
fullnameOverride: a-name-of-fifty-two-characters-which-is-the-most-ok1
secretName: keys
bindAddress: "::"
config:
  budgets: [{name: origin, limit: 100M/s}]
  listeners:
    - name: web
      listen: "[::]:8443"
      tls: {cert_file: /etc/tls/tls.crt, key_file: /etc/tls/tls.key, min_version: 1.3}
      trusted_peers: [10.0.0.0/8]
      headers: off
      retry_by: off
      default: {budget: origin}
      rules: [{match: {path: /all}, budget: origin, cost: 10000000}]
  envoy: [{name: envoys, listen: "0.0.0.0:8081", trusted_peers: [10.0.0.0/8], default: {budget: origin}}]
pop:
  splitProtocols: true
  annotations: {example.com/shared-ip: subak}
  loadBalancerClass: example.com/balancer
  loadBalancerSourceRanges: [203.0.113.0/24]
service:
  type: LoadBalancer
  externalTrafficPolicy: Local
  annotations: {example.com/internal: "true"}
  extraPorts: [{name: app, port: 80, targetPort: 9000}]
persistence: {storageClass: fast}
hooks: {podAnnotations: {example.com/inject: "false"}}
podDisruptionBudget: {maxUnavailable: 25%}
networkPolicy: {enabled: true, adminFrom: [{namespaceSelector: {matchLabels: {team: monitoring}}}]}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
dashboard: {enabled: true}
podSecurityContext: {runAsUser: 1000660000, runAsGroup: null, fsGroup: 1000660000}
serviceAccountName: worker
podAnnotations: {example.com/owner: edge}
podLabels: {team: edge}
priorityClassName: high
nodeSelector: {pool: edge}
tolerations: [{key: edge, operator: Exists}]
affinity: {nodeAffinity: {}}
topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: edge}}}]
extraVolumes: [{name: tls, secret: {secretName: tls}}]
extraVolumeMounts: [{name: tls, mountPath: /etc/tls}]
extraEnv: [{name: GOGC, value: "200"}]
