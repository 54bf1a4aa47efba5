version: "2"
# There is no timeout, because make ci gives the linter only the CPU that other steps leave idle.
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - staticcheck
    - unconvert
    - unparam
    - unused
  settings:
    staticcheck:
      checks: [all, -ST1000, -QF1001, -QF1008]
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*net.UnixListener).Close
        - (*os.File).Close
        - (*net/http.Server).Close
    # scripts/layers.txt orders the folders. These rules forbid more than that order does.
    depguard:
      rules:
        allocator:
          files: ["**/allocator/*.go", "!$test"]
          deny:
            - {pkg: github.com/subak-io/subak, desc: "allocator imports nothing of ours"}
        ledger:
          files: ["**/allocator/ledger/**", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/allocator]
          list-mode: strict
        enforce:
          files: ["**/enforce/*.go", "**/enforce/{bucket,delegation,meter,tenant}/*.go", "**/enforce/internal/{cause,repeat}/*.go", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/allocator, github.com/subak-io/subak/enforce/bucket, github.com/subak-io/subak/enforce/delegation, github.com/subak-io/subak/enforce/tenant, github.com/subak-io/subak/enforce/internal, github.com/subak-io/subak/enforce/keyed, github.com/subak-io/subak/internal/adapt, github.com/subak-io/subak/internal/base/paged, github.com/subak-io/subak/internal/base/wide, github.com/subak-io/subak/internal/queue, github.com/subak-io/subak/internal/sharedbucket]
          list-mode: strict
        leaves:
          files: ["**/internal/base/glob/*.go", "**/internal/base/paged/*.go", "**/enforce/keyed/*.go", "**/internal/base/wide/*.go", "**/internal/base/textfile/*.go", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/internal/base/paged, github.com/subak-io/subak/internal/base/clientaddr, github.com/subak-io/subak/internal/base/prefetch, golang.org/x/text]
          list-mode: strict
        accesslog:
          files: ["**/internal/accesslog/*.go", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/internal/base/volume, github.com/subak-io/subak/internal/keylimit/policy]
          list-mode: strict
        tlsfiles:
          files: ["**/enforce/tlsfiles/*.go", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/internal/base/certdir, github.com/subak-io/subak/internal/base/textfile]
          list-mode: strict
        limit:
          files: ["**/enforce/limit/*.go", "!$test"]
          allow: [$gostd, github.com/subak-io/subak/allocator, github.com/subak-io/subak/enforce, github.com/subak-io/subak/internal/adapt, github.com/subak-io/subak/internal/queue]
          list-mode: strict
        frontends:
          files: ["**/enforce/*/*.go", "**/enforce/*/*/*.go", "!**/enforce/tlsfiles/*.go", "!$test"]
          list-mode: lax
          allow: [github.com/subak-io/subak/internal/accesslog, github.com/subak-io/subak/internal/adapt, github.com/subak-io/subak/internal/base, github.com/subak-io/subak/internal/dryrun, github.com/subak-io/subak/internal/edge, github.com/subak-io/subak/internal/gateway, github.com/subak-io/subak/internal/keylimit, github.com/subak-io/subak/internal/queue, github.com/subak-io/subak/internal/ratelimit, github.com/subak-io/subak/internal/sharedbucket]
          deny:
            - {pkg: github.com/subak-io/subak/gossip, desc: "enforce does not know gossip"}
            - {pkg: github.com/subak-io/subak/internal, desc: "imports point inward"}
            - {pkg: github.com/subak-io/subak/allocator/ledger, desc: "a frontend knows limits, not loans"}
        gossip:
          files: ["**/gossip/*.go", "**/gossip/wire/*.go"]
          list-mode: lax
          allow: [github.com/subak-io/subak/internal/base/hostaddr, github.com/subak-io/subak/internal/base/protocol, github.com/subak-io/subak/internal/base/memnet, github.com/subak-io/subak/internal/base/socket, github.com/subak-io/subak/internal/base/tier] # the last three for tests
          deny:
            - {pkg: github.com/subak-io/subak/enforce, desc: "gossip does not know enforce"}
            - {pkg: github.com/subak-io/subak/internal, desc: "imports point inward"}
        bound:
          files: ["**/internal/sim/bound/*.go", "**/chaos/nodes/history/*.go", "!$test"]
          deny:
            - {pkg: github.com/subak-io/subak/enforce, desc: "the checker must not share code with what it checks"}
            - {pkg: github.com/subak-io/subak/allocator/ledger, desc: "the checker must not share code with what it checks"}
            - {pkg: github.com/subak-io/subak/internal, desc: "imports point inward"}
    # Pure packages get time and randomness as arguments.
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.(Now|Since|Until|After|AfterFunc|NewTimer|NewTicker|Tick|Sleep)$', msg: "a pure package takes the time as an argument"}
        - {pattern: '^rand\.', pkg: '^math/rand(/v2)?$', msg: "a pure package takes its randomness as an argument"}
        - {pattern: '^(print|println|panic\(err\))$'}
  exclusions:
    rules:
      - path-except: '(^|/)(allocator|enforce|chaos/(nodes/history|schedule|timed)|internal/sim/(bound|engine)|gossip/wire|internal/(base/(glob|jsonscan|paged|wide)|cluster/lineage|core|gateway/(forecast|llm|objects)|model/epoch|keylimit/(count|overrides|replication|table|wire)|sharedbucket))/'
        linters: [forbidigo]
      # The frontends read clocks and wait.
      - path: 'enforce/(answer|charging|envoy|gate|httpserver|internal/(httpclient|modelcall|tokenwait|waiting)|limit|limitapi|proxy|seats|tlsfiles)/'
        linters: [forbidigo]
      # The goroutine that runs the pure core supplies it with the time.
      - path: 'internal/core/loop/'
        linters: [forbidigo]
      - path: '_test\.go$'
        linters: [forbidigo, errcheck, bodyclose, unparam]
formatters:
  enable: [gofmt]
