# A limit for each key, in a file that the last release accepts too.
shutdownDelaySeconds: 0
config:
  gossip: {term: 1s, tick: 100ms}
  node: {key_wait: 1s}
  key_limits:
    - {name: api, per: {header: X-Key}, limit: 10/1000h}
  budgets:
    - {name: origin, limit: 3000/s}
  listeners:
    - {name: web, listen: "0.0.0.0:8080", backends: [{url: "http://origin:8080"}], default: {budget: origin}}
