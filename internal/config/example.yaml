# Configuration of a Subak node. All nodes of a cluster use the same file; only
# node.name differs, and is usually given as --node NAME or SUBAK_NODE=NAME.
#
# Most fields outside of a list are also an environment variable and a flag:
# gossip.listen is SUBAK_GOSSIP_LISTEN and --gossip-listen. Flags override the
# environment, and the environment overrides the file. "subak run --help" lists
# the fields that have no flag.
#
# Any value may contain ${env:NAME}, ${env:NAME:-default} or ${file:PATH}.
#
# Check a file with: subak config check FILE

# The file format's version; it has no flag or environment variable. Default 1.
format: 1

# ---- the cluster ------------------------------------------------------------
cluster:
  # Nodes with another cluster name are refused. Required.
  name: edge
  # "new" (better: --bootstrap) only for a first start that cannot wait for all
  # listed nodes, or with a founder. Default existing.
  state: existing
  # true confirms that there is only one node, which may spend the whole budget.
  # Default false.
  single: false
  # Directory for persisted state; "" saves nothing. Default: systemd's state
  # directory, or subak-data-NODE beside this file.
  data_dir: /var/lib/subak
  # The time zone in which days and months begin, such as Europe/Berlin. Default UTC.
  time_zone: UTC
  # The day on which monthly counts restart; shorter months use their last day. Default 1.
  first_day: 1

# ---- this process -----------------------------------------------------------
node:
  # Which entry of nodes this process is (env SUBAK_NODE, flag --node).
  # Required to run.
  name: ams
  # Used only with nodes: auto. Default 0: a member keeps its weight, and a new node gets 1.
  weight: 0
  # true halves the cost of decisions in a Go program that embeds the node: a busy
  # core reads the clock only once for eight units. Up to seven more units per core
  # can then pass after a loan ends, so buckets are that much smaller. Default
  # false.
  coarse_clock: false
  # true reloads this file when it changes, as SIGHUP does (flag --watch). It also
  # follows a Kubernetes ConfigMap. Default false.
  watch: false
  # How long in-flight requests may continue when the node stops. 1s to 24h. Default 8s.
  drain: 8s
  # The maximum number of key limit counters, at about 30 bytes each. Default 4000000.
  key_table: 4000000
  # The longest round trip that a request waits for its key's owner node. Default 10ms.
  key_wait: 10ms

# ---- gossip between the nodes -----------------------------------------------
gossip:
  # IP:PORT, UDP and TCP. Default 0.0.0.0:7946, or loopback for a single node.
  listen: 0.0.0.0:7946
  # host:port at which peers reach this node when it is behind NAT. Default
  # empty: the listen address.
  advertise: ""
  # Addresses of a few nodes; the node keeps retrying them. Required unless cluster.single.
  seeds: [ams.example:7946, fra.example:7946]
  # AES-256 keys from "subak keygen"; the first one encrypts. A node with seeds
  # needs a key. Default none.
  keys: []
  # Or a file with one key on each line, instead of keys. Default empty.
  key_file: gossip.keys
  # Failure detection for wan, lan or local networks. Default wan.
  profile: wan
  # How often a node reports to its peers; large changes are sent at once. 20ms to 5s.
  # Default 200ms. A longer tick saves packets and delays small changes.
  tick: 200ms
  # How long a loan (a lease of capacity) lasts without renewal. 4 ticks to 60s. Default
  # 3s. A longer term tolerates more packet loss; a shorter one recovers loans to
  # dead nodes sooner.
  term: 3s

# ---- constants of the protocol: rarely changed ------------------------------
protocol:
  # Largest rate error of any node's clock. 0% to 10%. Default 0.1%.
  drift: 0.1%
  # How much longer than the term a lender waits to reclaim a loan; at least 2*drift/(1-drift).
  # Default 1%.
  eps: 1%
  # How long before a loan's end the borrower stops using it. 20ms to term/4. Default
  # 25ms.
  guard: 25ms
  # How long a node may be silent before its peers ignore its demand; at
  # least 3 ticks. Default 0s, which means gossip.term.
  live: 0s

# ---- for operators: status, metrics, dashboard ------------------------------
admin:
  # IP:PORT or unix:/path. Any address but loopback needs a token. Default
  # 127.0.0.1:7947.
  listen: 127.0.0.1:7947
  # File with bearer tokens, one on each line; requests must send one. Default empty:
  # only the node's user and root may change anything.
  token_file: ""
  # File with read-only tokens, such as for Prometheus. Default empty: none.
  read_token_file: ""
  # File with tokens that can also change, block and reset single keys of key limits,
  # such as for support staff. Default empty: none.
  keys_token_file: ""
  # Host names accepted without a token, in addition to IP addresses
  # and localhost. Default none.
  hosts: []
  # false fails the readiness probe when the node has lost its peers, although it
  # still serves its own part of each budget. Default true.
  ready_when_isolated: true

log:
  # debug, info, warn or error. Default info. A reload changes it.
  level: info
  # text or json. Default text.
  format: text

# A line of JSON for each request. A reload changes all fields.
access_log:
  # none, refused or all. Default none.
  requests: none
  # With refused: the most lines a second for each listener, cause and class. A summary
  # line counts the rest. 0 is no limit. Default 10.
  refusals_per_second: 10
  # The log's path. Default empty: standard output.
  file: ""

# What the node records about the tenants of fair classes; see subak top.
usage:
  # Show names beside ids. Leave it off if names are API keys. Default false.
  names: false
  # Tenants per class with their own monthly totals, 1 to 100000. Default 10000.
  tenants: 10000
  # true transfers the totals to a peer on shutdown; for an ephemeral data_dir. Default false.
  hand_over: false
  # Tenants per class in the metrics, 0 to 1000. Default 10.
  metrics: 10

# ---- the members: every node, including this one. Required ------------------
# A node's base is its own part of each budget: limit * weight / sum of weights.
# Weight is a whole number from 1. Default 1.
nodes:
  - {name: ams, weight: 55}
  - {name: fra, weight: 80}
  - {name: sin, weight: 30}

# With "nodes: auto" instead of a list, a node joins by starting and leaves by
# stopping. A list of nodes can use only remove_after and without_majority. The
# first three fields have no flag or environment variable.
membership:
  # The maximum number of members; further nodes wait. 2 to 1000. Default 100.
  max_nodes: 100
  # How many nodes may join per second. 1 to 16. Default 8.
  joins_per_second: 8
  # A node that is cut off from the majority for this long stops admitting requests
  # and is removed. 3 terms to 1h, or 0s for never. With a list of nodes: how long
  # a majority may be missing before regroup or witness acts. Default 10s.
  remove_after: 10s
  # The one node that may start a new cluster, if it also has --bootstrap (flag
  # --founder). Default empty.
  founder: ""
  # How long the last member delays stopping, so that a new node can inherit the
  # cluster. Default 0s.
  wait_for_successor: 0s
  # What the nodes do after losing their majority. Default refuse.
  #   refuse   The nodes wait for an operator. The limit always holds.
  #   regroup  The nodes that reach each other continue. Each side of a partition
  #            may use the entire limit.
  #   witness  They continue once Kubernetes confirms that no other pod runs. The limit
  #            always holds.
  # With regroup and witness the first start needs no --bootstrap.
  without_majority: refuse

# ---- the capacities to share. Required --------------------------------------
budgets:
  - name: origin
    # What all nodes together may admit: 20000/s, 600/min, 0.3/s, or bytes:
    # 5MB/s, 100Mbit/s, or any plural: 200000 tokens/min. Required.
    limit: 20000/s
    # The size of a bucket, in seconds of its rate: at most limit * (w + burst)
    # passes in any w seconds. 10ms to 1h. Default 1s; 3s for a limit per minute, 3m
    # per hour.
    burst: 1s
    # The usual cost of one limit.Try call in a Go program. Default 0: none.
    typical_cost: 0
    # class-first: each class balances among its nodes, then lends the rest by
    # priority. paper: lends the rest in proportion to demand. pool-first: lends
    # before balancing, so reserves are not guaranteed. Default class-first.
    mode: class-first
    # Which nodes hold the capacity beyond total demand: by-base, owner-keeps or by-demand.
    # Default by-base.
    headroom: by-base
    # Spare capacity for the first class, in percent of its demand. Default 0%.
    insurance: 0%
    # How long lending between classes is tracked and repaid, from spare capacity
    # and from the unprotected part of reserves. Default 0s: off.
    credits: 0s
    # The part of a silent node's base that its peers use after one term. A node
    # cut off from the majority gives up that part. With any value, a planned stop
    # hands over the entire base. 50% suits three nodes or more. Default 0%.
    takeover: 0%
    # Lower the limit while the origin's responses show overload, down to min.
    # Responses slower than latency count as overload. Off by default; "adapt: true"
    # turns it on.
    # adapt: {min: 5%, latency: 500ms}
    # A class may use tokens that another class leaves unused, until that class needs them.
    # Default true.
    revocable: true
    # true decides and counts but refuses nothing. Default false.
    shadow: false
    # Up to 64 classes, highest priority first. Default one class named "default"
    # that has the whole limit.
    classes:
      - name: confirmed
        # The class's guaranteed part, 60% or 12000/s; all reserves add up to the limit.
        # Required.
        reserve: 60%
        # proportional or maxmin sharing among nodes. Default proportional for
        # the first class, maxmin for the others.
        level1: proportional
        # How much of its reserve the class may lend. Default 100%.
        lend: 100%
        # The maximum that the class may borrow, in percent of its reserve. Default
        # unlimited.
        borrow: unlimited
        # The part of the reserve that "credits" and "preempts" cannot take. Default 100%.
        protect: 100%
        # true lets the class take the unprotected reserve of lower classes.
        # Default false.
        preempts: false
        # The next class explains these fields; subak audit tests them.
        tenants: {fair: true}
      - name: uncleared
        reserve: 40%
        level1: maxmin
        # How tenants share the class. The "tenant" field of a listener or rule
        # identifies them. Written on the budget, it applies to all its classes.
        # Default none: one tenant may use it all.
        tenants:
          # true shares the class by weight, and is enough by itself. Default false.
          fair: true
          # Tenants with a weight, 1 to 1000. Default none: all have weight 1.
          named:
            - name: acme
              weight: 3
              # The tenant's cluster-wide maximum rate, which overrides "each";
              # or blocked. Default none.
              limit: 5000/s
              # The tenant's totals per calendar day or month. Default none.
              allowances: []
          # separate, or together: all unlisted tenants count as one, so that inventing
          # names gains nothing. Default separate.
          unnamed: together
          # A client whose refused traffic exceeds this part of its tenant's share is served last.
          # Default none.
          retry_budget: 200%
          # How long a tenant's unused share is tracked and repaid. Default 0s.
          credits: 0s
          # The cap for each tenant: a rate on each node (50/s), or a percentage
          # (10%) of what the class could get there, or of its base if that is
          # larger. Required without fair. It applies to each name at each node, so
          # a low value rewards clients that use several.
          each: 75%
          # Seconds of its rate that a tenant can accumulate, at least two requests.
          # A new tenant starts full. 10ms to 1h. Default 0s: the period of an
          # "each" such as 5/min, or else the budget's burst.
          burst: 0s
          # How many tenants a node tracks at once, at 28 bytes for "fair" and 64
          # for "each". Default 100000.
          keys: 100000
    # Minimum and maximum rates for one class on one node. Default none.
    cells:
      # floor is kept even without demand (default 0/s); cap is the maximum that the
      # class gets on that node (default no cap).
      - {node: ams, class: confirmed, floor: 10/s, cap: 15000/s}

  # A budget in bytes, for responses. It has the same fields.
  - name: egress
    limit: 800Mbit/s
    # Cluster-wide totals per calendar day and month, in addition to the limit,
    # such as [2TB/day, 20TB/month]. Default none.
    allowances: []
    classes: [{name: pages, reserve: 70%}, {name: downloads, reserve: 30%}]

# ---- a limit for every key, over all nodes. Default none ---------------------
# Every matching entry applies, at every frontend. A file with key limits needs no budget.
key_limits:
  - name: accounts
    # The request parts that form the key. Each combination is limited separately.
    # Default none: only programs that name the limit use it.
    per: [{header: X-Account, client: false, ipv4_prefix: 32, ipv6_prefix: 64, query: "", cookie: "", path: false, tenant: false, descriptor: "", host: false, clearance: false}]
    # The requests to limit, as in a listener's rule; descriptor is for Envoy. A list of
    # matches shares one count. Default all.
    match: [{method: [], path: /api/*, host: "", header: {}, without_header: [], network: [], except_network: [], descriptor: {}, except: []}]
    # One amount, several that all apply, unlimited or blocked. Required without concurrent.
    limit: [10/s, 50000/day]
    # How many requests of one key may be in progress over all nodes. Default none.
    # concurrent: 4
    # The response statuses that count, such as [401, 403]. Default none: every request counts.
    count_status: []
    # How long a key stays refused once it has exceeded an amount. Default none.
    ban: 0s
    # Alternative limits, selected by a header that your own proxy sets, or by a descriptor. Default none.
    plans: {header: X-Plan, descriptor: "", limits: {pro: [100/s, 5M/month], staff: unlimited}}
    # Limits for individual keys, at most 1000 in the file. Default none.
    keys: {}
    # A CSV file with a line for each key, such as example.com,100/s. Each node watches its own copy. Default none.
    keys_file: ""
    # Guaranteed parts of each key's limit, in order of priority. The last class has all other requests. Default none.
    classes: [{name: partners, reserve: 60%, match: {network: [192.0.2.0/24]}}, {name: others, reserve: 40%}]
    # Makes the shortest period a token bucket of this size. Default none: a window.
    burst: 20
    # fixed, or sliding, which enforces the limit over every interval. Default fixed.
    window: fixed
    # true never exceeds the limit, and refuses without a majority of nodes. Default false.
    strict: false
    # false lets each side of a partition admit all that a key has left, and so uses a dead node's part. Default true.
    conserved: true
    # true counts and reports, but refuses nothing. Default false.
    shadow: false
    # A budget whose request costs also count against the key. Default none: a request counts 1.
    cost_of: ""

# ---- dollars for a million tokens, for limits such as $500/month. Default none
# prices:
#   # A table in the format of LiteLLM's model_prices_and_context_window.json. Default none.
#   file: model_prices.json
#   # Prefixes under which a model is looked up in that table first. Default by the backends' domains.
#   providers: [azure]
#   # These override their fields in the table. searches is for a thousand web searches.
#   models:
#     my-model: {input: 2.50, cached_input: 1.25, cache_write: 3, output: 10, searches: 10}
#     my-deployment: {like: gpt-4o}
#   # For all other models. Default none: their calls are refused.
#   default: {input: 15, output: 75}

# ---- POST /v1/limit, for limits in your own code. Default none --------------
# limit_api:
#   # IP:PORT or unix:/path. Other than on loopback it needs a token. Default 127.0.0.1:7900.
#   listen: 127.0.0.1:7900
#   # Bearer tokens, one per line; not those of admin. Default empty: only the node's
#   # user and root may call.
#   token_file: limit-api.token
#   # The networks that may connect. Off loopback, this or tls is required. Default none.
#   trusted_peers: [10.0.1.0/24]
#   # As for a listener. Default no TLS.
#   tls: {cert_file: "", key_file: "", dir: "", client_ca_file: "", min_version: "1.2"}

# ---- the HTTP listeners. Default none ---------------------------------------
listeners:
  - name: edge
    # IP:PORT. Required.
    listen: 0.0.0.0:8080
    # Where admitted requests go, by weight (default 1). Default none: the
    # listener only serves forward-auth checks.
    backends:
      # For steering: name (default host and port), capacity (the rate at which the
      # backend saturates; required) and penalty (added to its latency; default 0s).
      - {url: "http://127.0.0.1:9000", weight: 1, name: main, capacity: 25000/s, penalty: 0s}
      # Headers for this backend alone, such as a provider's key. Its url may have a path.
      # Default none.
        # set_headers: {Authorization: "Bearer ${file:provider.key}"}
      # Budgets charged only for requests sent to this backend. Requests go to a backend
      # with capacity left, and fail over after a 429 or 5xx. Default none.
        # budget: calls-eu
        # class: default
        # charges: [{budget: tokens-eu, measure: llm-tokens}]
    # Require a team's API key, from a file with lines of "TEAM KEY". The team is then the tenant.
    # Cannot be combined with check. Off loopback, it needs tls or trusted_peers. Default none.
    # isolate confines a team to inference and its own objects at a model provider.
    # Default true if the listener has a provider's key, measures tokens or matches models.
    # spent_status: 402 makes the coding agents of a team that has spent its limit stop. Default 429.
    # auth: {key_file: teams.txt, isolate: true, spent_status: 402}
    # Send requests where they are served fastest: off, price or market. Default off.
    # sticky, load_metric and export_weights take effect only with steering.
    steering: off
    # Keep requests at one backend by a header, a cookie or the client. Default none.
    sticky: {header: "", cookie: session, client: false}
    # The utilization in the backends' load reports (ORCA): auto, off, or a name such as
    # named_metrics.kv_cache_usage_perc. Default auto.
    load_metric: auto
    # Active health checks, with or without steering. Default none: only backends that are
    # down are probed. host: default the one in the backend's url. headers: default none.
    probe: {path: /healthz, host: www.example.com, headers: {Accept: text/plain}, interval: 1s}
    # Pass the steering weights to an external proxy that routes the requests. Default none.
    export_weights:
      envoy: {file: /var/lib/subak-weights/site.json, cluster: site}
      nginx: {file: /var/lib/subak-weights/site.conf, reload: [nginx, -s, reload], interval: 10s}
      haproxy: {socket: /run/haproxy/admin.sock, backend: site}
    # Forward-auth for nginx, Traefik and Caddy. enabled: default false, but true
    # without backends. path: default /v1/check. refusal_status: 400 to 499,
    # default 403 (nginx); 429 for Traefik and Caddy. admitted_headers: true adds
    # the rate limit headers to admitted checks; default false.
    check: {enabled: false, path: /v1/check, refusal_status: 403, admitted_headers: false}
    # Quotas let nginx and HAProxy decide locally; `subak snippet` prints their
    # configuration. Only without backends, and with trusted_peers or on loopback. Default false.
    quota: {enabled: false}
    # How many of your proxies are in front: 1 behind nginx, Traefik or Caddy. The
    # node trusts their headers for the client's address and, in a check, for the
    # original request. Default 0, or 1 without backends.
    trusted_hops: 0
    # The networks of those proxies. From other addresses, forwarding headers are
    # ignored, and no header selects a rule, class, plan or tenant. Default none.
    trusted_peers: [10.0.0.0/8]
    # The header that your nearest proxy in trusted_peers overwrites with the client's address. Default none.
    client_header: ""
    # true if a cache sends its misses here, and the backend is its second listener. See
    # docs/guides/caches.md. Default false.
    behind_cache: false
    # The networks of TCP load balancers that send the PROXY protocol. Default none.
    proxy_protocol_from: []
    # Rate-limit headers in responses: ietf, draft03, x or off. Default ietf.
    headers: ietf
    # How to recognize an early retry of a refused request, which gets only the capacity
    # that new requests leave: request, address or off. Default request.
    retry_by: request
    # Random addition to Retry-After, 0s to 1m. Default 0s.
    retry_jitter: 0s
    # How long a backend may take to start its response. Default 60s, or 10m for a model.
    response_timeout: 60s
    # Headers for the node's own responses, such as a 429, which a browser script
    # can read only with CORS headers. $http_origin is the Origin of the request.
    # Default none.
    add_headers:
      Access-Control-Allow-Origin: $http_origin
      Access-Control-Expose-Headers: Retry-After, RateLimit, RateLimit-Policy
      Vary: Origin
    # true lets CORS preflight requests pass uncharged; any client can send
    # them. Default false.
    free_preflights: false
    # true adds the header X-Subak-Decision, with the reason, to responses. Default false.
    debug: false
    # The budget for "default" below and for every rule that names none. If it has
    # one class, the listener needs neither default nor rules. Default none.
    budget: origin
    # When no rule matches: default (the class below), deny or allow. Default
    # default.
    on_unknown: default
    default: {budget: origin, class: uncleared}
    # What identifies the tenant of a request: the value of a header that
    # your own proxy sets after authentication, or the client's address. Default
    # none.
    # In a fair class, the values of the header "key" share a tenant's part, and the
    # header "priority" orders its requests. Default none.
    # clearance uses the visitor's clearance, or else the client's address. Default false.
    tenant: {header: X-Tenant, client: false, clearance: false, key: X-Api-Key, priority: Priority}
    # A signed cookie that marks a confirmed visitor, for "cleared" in a match. A backend grants it
    # with the header Subak-Clear: true. With challenge, a browser also gets it for a proof of work,
    # under overload. ttl: 10s to 30 days. Default none; within it, 1h and false.
    clearance: {ttl: 1h, challenge: false}
    # What refused browsers get: false for JSON, or an HTML file. Default the built-in page.
    refusal_page: false
    # A budget in bytes that paces response bodies. Default none.
    egress: {budget: egress, class: pages}
    # Further charges for each request. It is refused unless all of them fit.
    # An entry for the request's own class replaces its cost. Default none.
    charges:
      - budget: origin
        class: uncleared
        # A typical request's cost, and the maximum cost of one request. Both are required
        # with a measure. Default 1 and 0.
        cost: 1
        max: 0
        # The provisional charge until the cost is known: fixed (cost), body (cost plus the body's
        # size over bytes_per_unit) or recent (the tenant's mean). Default fixed and 4.
        estimate: fixed
        bytes_per_unit: 4
        # How to read the cost from the response: none, llm-tokens, llm-input-tokens,
        # llm-output-tokens, bytes, time (in ms), header or json. The last two add up
        # fields, such as [X-Cost] or [usage.total_tokens]. Default none.
        measure: none
        fields: []
        # The minimum charge for a response that does not report its cost. Default 0: cost.
        unreported: 0
        # true makes OpenAI's chat streams report their usage. Default false.
        ask_usage: false
        # A request with a measured cost is cut off after this long. 0s is no limit. Default 1h.
        timeout: 1h
    # How long a request may wait for its budgets and key limits, up to 1h, or 1s with check.
    # 0s refuses at once, which breaks page loads at a quiet node. Default none: a request
    # waits only while its node fetches tokens from peers.
    # wait: 2m
    # Requests in flight for each tenant and each backend, and how many more may wait
    # for how long. Default 0 (no limit, no queue) and 1s.
    concurrency: {per_tenant: 0, per_backend: 0, queue: 0, queue_timeout: 1s}
    # Respond 503, to the lowest class first, while work waits this long for a CPU
    # (try 2ms), or memory or requests in flight are above these. Default 0: never.
    shed: {delay: 0s, memory: 0B, in_flight: 0}
    # true sends the backend's own name as Host, not the client's. Default false, but
    # true where set_headers has a provider's key.
    rewrite_host: false
    # HTTPS: PEM files, read again when they change. client_ca_file asks clients
    # for certificates. min_version: 1.2 or 1.3. Default empty (no TLS) and 1.2.
    # dir has a certificate for each domain, chosen by SNI; cert_file then serves other names.
    tls: {cert_file: "", key_file: "", dir: "", client_ca_file: "", min_version: "1.2"}
    # Protection against slow, large or too many requests. A size or time of 0 is no limit.
    limits:
      # The largest size of a request's headers. 1KiB to 16MiB. Default 64KiB.
      header_bytes: 64KiB
      # The largest body. Default 0B.
      body_bytes: 0B
      # Concurrent requests to backends, and open connections. Default 0: bounds
      # that follow from the node's memory and file descriptors.
      in_flight: 0
      connections: 0
      # Open connections of one client address. Default 0: no limit.
      connections_per_client: 2000
      # Refused requests on one connection, beyond which the node pauses reading
      # from it. Default none. Neither limit applies to trusted_peers.
      refusals: 20/s
      # Time to send a request's headers. 100ms to 1h. Default 10s.
      header_timeout: 10s
      # How long a client may stall while it uploads, or while it reads a response.
      # Default 1m.
      body_stall: 1m
      write_stall: 1m
      # How long an idle connection stays open. Default 2m.
      idle_timeout: 2m
      # How long both sides may be silent in a gRPC call, a WebSocket or a response
      # that has begun. Default 0s.
      stream_idle: 0s
    # How often to retry a request that no backend has received. 0 to 10. Default 1.
    retry: {attempts: 1}
    # The first rule that matches decides; all parts of a match must apply.
    # Default none.
    rules:
      - match:
          # HTTP methods. Default any.
          method: [POST]
          # * stands for any text. Default any.
          path: /api/*
          host: "*.example.com"
          # Headers that your own proxy sets and clears. Default none.
          header: {X-Verified: "1"}
          # Headers that must be absent or empty. Default none.
          without_header: []
          # Names and patterns, such as {action: edit} or {session: "*"}. Default none.
          query: {}
          cookie: {}
          # Networks of the client's address. Default any.
          network: [10.0.0.0/8, "2001:db8::/32"]
          # Networks whose clients do not match. Default none.
          except_network: []
          # Whether the request has a valid clearance cookie. Default any.
          # cleared: true
          # The language model that the body or the path names. Default any.
          # model: gpt-4o*
        # true exempts the requests from all limits, and takes none of the fields
        # below. Default false.
        allow: false
        budget: origin
        class: confirmed
        # Whole requests, or bytes for a budget in bytes. Default 1.
        cost: 5
        # These override the listener's fields. Default: the listener's values.
        charges:
          - {budget: origin, class: confirmed, cost: 5, max: 100, estimate: recent, bytes_per_unit: 4,
             measure: header, fields: [X-Cost], unreported: 10, ask_usage: false, timeout: 1h}
        # backends: [{url: "http://127.0.0.1:9001"}]
        tenant: {header: X-Tenant, client: false, clearance: false, key: X-User, priority: ""}
        egress: {budget: egress, class: downloads}
        # Default: the listener's.
        wait: 5s

# ---- the gRPC services for Envoy proxies. Default none ----------------------
envoy:
  - name: envoys
    # IP:PORT or unix:/path. Required.
    listen: 127.0.0.1:8081
    # As for a listener; with client_ca_file, Envoys must present certificates. Default
    # no TLS.
    tls: {cert_file: "", key_file: "", dir: "", client_ca_file: "", min_version: "1.2"}
    # The networks that may connect, besides this machine. Off loopback, this or
    # client_ca_file is required. Default none.
    trusted_peers: [10.0.1.0/24]
    # true counts refusals but responds OK to every call. Default false.
    shadow: false
    # When no rule of a domain matches: default (the class below), deny or allow.
    # Default default.
    on_unknown: default
    default: {budget: origin, class: uncleared}
    # The rate limit service: Envoy calls it for each request. Default true.
    rls: true
    # The quota service: Envoys decide locally, from quotas that expire after ttl:
    # whole seconds from 1s to 10s and below gossip.term. Default false and 2s.
    # With ttl 10s and term 13s a restart of this node does not interrupt them.
    quota: {enabled: false, ttl: 2s}
    # A descriptor key that identifies a client, so that its early retries of refused
    # requests do not count as new demand. Default empty: every request is new.
    client_key: ""
    # Rate-limit headers in responses: ietf, draft03, x or off. Default ietf.
    headers: ietf
    # Random addition to Retry-After, 0s to 1m. Default 0s.
    retry_jitter: 0s
    # true sends budget, class and reason for Envoy's access log. Default false.
    metadata: false
    # Enforces envoyproxy/ratelimit configuration. Calls that it admits are
    # also charged to the domains below. Default none.
    # ratelimit:
    #   dir: /etc/ratelimit/config  # its files; or, in place of dir:
    #   xds: {address: "envoy-gateway:18001", node: default, tls: false,
    #         ca_file: "", cert_file: "", key_file: "", server_name: ""}
    #   merge_domains: false        # true lets several files add to one domain
    #   http: 127.0.0.1:8082        # /json and /healthcheck; default none
    # The domains of the Envoys' rate limit configuration. Default none.
    domains:
      - name: edge
        # The class for descriptors that match no rule. Default none: on_unknown decides.
        budget: origin
        class: uncleared
        # true always records a cost above 1, as debt if necessary. It is for
        # gateways that report costs afterwards. Default false.
        costs_afterwards: false
        # The first rule that matches decides, for each descriptor. Default none.
        rules:
          # Keys of the descriptor and patterns, where * stands for any text. All
          # must be there. Required.
          - match: {path: /api/*}
            # true exempts the descriptors, as in a listener's rule. Default false.
            allow: false
            # Default: the domain's.
            budget: origin
            class: confirmed
            # The cost of one hit. Default 1.
            cost: 1
            # As for the domain, but only for this rule. Default false.
            costs_afterwards: false
            # The descriptor key whose value is the tenant. Default none.
            tenant: account
            # The descriptor keys for an API key and a priority within the tenant. Default none.
            tenant_key: api_key
            tenant_priority: priority
