# A Deployment with a limit for each key, in front of a backend whose calls are billed.
shutdownDelaySeconds: 0
config:
  nodes: auto
  membership: {wait_for_successor: 1s}
  gossip: {term: 1s, tick: 100ms}
  node: {key_wait: 1s}
  key_limits:
    - {name: api, per: {header: X-Key}, limit: 10/1000h}
  budgets:
    - {name: tokens, limit: 1G tokens/s}
  listeners:
    - name: web
      listen: "0.0.0.0:8080"
      backends: [{url: "http://origin:8080"}]
      on_unknown: allow
      rules:
        - {match: {path: /v1/chat/completions}, budget: tokens, charges: [{budget: tokens, measure: llm-tokens}]}
