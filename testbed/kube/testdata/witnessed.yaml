# The default timings, a low limit, and an allowance with its own listener.
shutdownDelaySeconds: 0
config:
  budgets:
    - {name: origin, limit: 15/s, burst: 1s}
    - {name: trial, limit: 1000/s, allowances: [300/month]}
  listeners:
    - {name: web, listen: "0.0.0.0:8080", backends: [{url: "http://origin:8080"}], default: {budget: origin}}
    - {name: trial, listen: "0.0.0.0:8081", backends: [{url: "http://origin:8080"}], default: {budget: trial}}
