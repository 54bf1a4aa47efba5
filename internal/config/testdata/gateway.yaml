cluster: {name: edge, single: true}
node: {name: ams}
nodes: [{name: ams}]
budgets: [{name: calls, limit: 10/s}]
listeners:
  - name: a
    listen: 127.0.0.1:8080
    budget: calls
    auth: {key_file: teams.txt}    # FAULT listeners[0].auth: cannot work with checks; backends and no check
  - name: b
    listen: 127.0.0.1:8081
    trusted_peers: [127.0.0.1/32]
    budget: calls
    auth: {key_file: teams.txt}
    tenant: {header: X-Team}       # FAULT listeners[1].tenant: the tenant is the team; remove it
    rewrite_host: false            # FAULT listeners[1].rewrite_host: could choose the Host; remove it
    set_headers: {Api-Key: x}      # FAULT listeners[1].set_headers: unknown; backends: [{url
    add_headers:
      x-api-key: x                 # FAULT listeners[1].add_headers.x-api-key: is a credential; set_headers
      X-Cache-Key: x
    backends:
      - url: http://h/v1/../admin  # FAULT listeners[1].backends[0].url: has . or ..; without them
        add_headers: {A: b}        # FAULT listeners[1].backends[0].add_headers: unknown; write set_headers
      - url: http://h/openai
        set_headers:
          Authorization: sk-bare   # FAULT listeners[1].backends[1].set_headers.Authorization: without the word Bearer; Bearer ${env:NAME}
          host: other              # FAULT listeners[1].backends[1].set_headers.host: cannot be set; rewrite_host
          X-Token: (redacted)      # FAULT listeners[1].backends[1].set_headers.X-Token: has redacted; ${file:PATH}
    rules:
      - match:
          header: {Authorization: "*"} # FAULT listeners[1].rules[0].match.header: auth removes; its own limit
        tenant: {priority: Priority}
