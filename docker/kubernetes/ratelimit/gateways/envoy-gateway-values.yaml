# Values for Envoy Gateway's Helm chart.
config:
  envoyGateway:
    provider:
      kubernetes:
        rateLimitDeployment:
          replicas: 3
          container:
            image: subak:dev
            env: [{name: SUBAK_PEERS, value: envoy-ratelimit-peers}]
    rateLimit:
      backend: {type: Redis, redis: {url: "unused.invalid:6379"}} # required, and never called
