cluster: {name: edge}
node: {name: ams}
gossip: {seeds: ["a:1"]}
nodes: [{name: ams}, {name: fra}]
budgets:
  - name: origin
    limit: 10/s
    classes:
      - {name: hi, reserve: 30%, tenants: {each: 0%}}   # FAULT budgets[0].classes[0].tenants.each: is 0; 10%
      - {name: mid, reserve: 0%, tenants: {keys: 0}}    # FAULT budgets[0].classes[1].tenants.each: is missing; 10% # FAULT budgets[0].classes[1].tenants.keys: not between; 100000
      - {name: low, reserve: 10%, tenants: {each: 101%, burst: 9ms}} # FAULT budgets[0].classes[2].tenants.each: above 100%; 10% # FAULT budgets[0].classes[2].tenants.burst: not between; the budget's
      - {name: all, reserve: 0%, tenants: {each: 5kB/s per node}} # FAULT budgets[0].classes[3].tenants.each: not in the limit's unit; same unit
      - {name: non, reserve: 0%, tenants: {each: 10%}}  # FAULT budgets[0].classes[4].tenants.each: reserves nothing; 50/s
      - {name: lo, reserve: 60%, tenants: {each: 0/s per node, keys: 16000001}} # FAULT budgets[0].classes[5].tenants.each: is 0; 50/s # FAULT budgets[0].classes[5].tenants.keys: not between; 100000
listeners:
  - name: a
    listen: 127.0.0.1:1
    trusted_peers: [127.0.0.1/32]
    on_unknown: deny
    tls: {key_file: k.pem}                              # FAULT listeners[0].tls.cert_file: is missing; PEM
    limits: {header_bytes: 1023B, body_bytes: 5, in_flight: -1, connections: -1, refusals: 5kB/s, connections_per_client: -1} # FAULT listeners[0].limits.refusals: is in bytes; 20/s # FAULT listeners[0].limits.connections_per_client: not between; 0 for no limit # FAULT listeners[0].limits.header_bytes: not between; 64KiB # FAULT listeners[0].limits.body_bytes: no unit; 64KB # FAULT listeners[0].limits.in_flight: not between; 0 # FAULT listeners[0].limits.connections: not between; 0
    retry: {attempts: 11}                               # FAULT listeners[0].retry.attempts: not between; write 1
    tenant: {header: X-Key, client: true}               # FAULT listeners[0].tenant: and the client's address; keep one
    egress: {budget: origin, class: hi}                 # FAULT listeners[0].egress.budget: in requests; in bytes
  - name: b
    listen: 127.0.0.1:2
    trusted_peers: [127.0.0.1/32]
    on_unknown: deny
    tls: {cert_file: c.pem, min_version: 1.1}           # FAULT listeners[1].tls.key_file: is missing; private key # FAULT listeners[1].tls.min_version: unknown value; 1.2
    limits: {header_bytes: 17MiB, body_bytes: 0.5B, header_timeout: 99ms, body_stall: 1ms, write_stall: 25h, idle_timeout: 0s, refusals: 0/s} # FAULT listeners[1].limits.refusals: not between 1/s; 20/s # FAULT listeners[1].limits.header_bytes: not between; 64KiB # FAULT listeners[1].limits.body_bytes: not a whole number; 64KB # FAULT listeners[1].limits.header_timeout: not between; 10s # FAULT listeners[1].limits.body_stall: neither 0s nor; 30s # FAULT listeners[1].limits.write_stall: neither 0s nor; 30s # FAULT listeners[1].limits.idle_timeout: not between; 2m
    tenant: {header: "X Key"}                           # FAULT listeners[1].tenant.header: not a header name; X-Api-Key
    rules:
      - {match: {path: /a}, budget: origin, class: hi, tenant: {client: false}} # FAULT listeners[1].rules[0].tenant: does not identify a tenant; X-Api-Key
      - {match: {path: /b}, budget: origin, class: hi, egress: {budget: orign, class: hi}} # FAULT listeners[1].rules[1].egress.budget: there is no budget; origin
      - {match: {path: /c}, budget: origin, class: hi, egress: {budget: origin}} # FAULT listeners[1].rules[2].egress.class: is missing; hi # FAULT listeners[1].rules[2].egress.budget: in requests; in bytes
