# shellcheck shell=bash disable=SC2154,SC2086,SC2046
# How each suite runs. suite.sh reads this file, and has the helpers. The text after ## is what make suite prints.

# The packages' own tests

# only_pure [-v] filters packages by pure.txt, whose packages start no goroutine. make lint checks that.
only_pure() {
    grep "$@" -xE -f <(sed 's,^,(.*/subak|\\.)/,' scripts/pure.txt)
}

# beyond_make_test FILTER...: the tests with the tag slow, and those that do more in this tier, in the packages that
# pass the filter.
beyond_make_test() {
    local found tests packages longer='tier.Full rapid.Check'
    if [[ $tier == ci ]]; then
        longer=
        export RAPID_SEED=${RAPID_SEED:-1}
    fi
    found=$(test_names slow tier.Pick recorded.Figures $longer)
    read -r tests packages <<<"$found"
    # The proxies' tests take longest, and mostly wait, so they start first.
    packages=$(printf '%s\n' ./testbed/proxies $packages | "$@")
    SUBAK_TIER=$tier GOGC=400 go_test -tags slow -shuffle on -p "$TEST_JOBS" -run "$tests" $packages
}

suite_slow() { ## tests that take seconds or need other programs, and longer searches, in packages that start goroutines
    setup
    beyond_make_test only_pure -v
}

suite_slow-pure() { ## the same in all other packages, which only compute
    beyond_make_test only_pure
}

suite_seeded() { ## compare the recorded figures of seeded tests, which are those of the tier ci; FLAGS=-update records them
    local packages
    packages=$(git ls-files '*/testdata/figures.txt' | sed 's|^|./|; s|/testdata/.*||')
    SUBAK_TIER=ci GOGC=400 go_test -tags slow -count 1 $packages
}

# Pure packages have the longest tests, which the detector would make ten times slower. By default it also makes each
# package wait a second before it exits.
suite_race() { ## the race detector in all packages that start goroutines; TIER=ci for the request path and the node
    local patterns=(./enforce ./enforce/{bucket,charging,delegation,envoy,gate,httpserver,internal/...,limit/...,limitapi,meter,proxy,tenant} ./internal/{frontend,node}) tags=
    if [[ $tier == full ]]; then
        setup
        patterns=(./testbed/... ./...) tags=slow
        export SUBAK_TIER=ci
    else
        export RAPID_SEED=${RAPID_SEED:-1}
    fi
    export RAPID_CHECKS=20 # of 100, since the other suites search the properties
    export CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 GOGC=400
    go_test -race -tags "$tags" -shuffle on -p "$TEST_JOBS" $("$go" list -tags "$tags" "${patterns[@]}" | only_pure -v)
}

suite_fuzz() { ## each fuzz target 20,000 times, or for FUZZTIME=60s
    # A count of runs: with a duration, the fuzzer may report its own deadline as a failure.
    scripts/fuzz.sh "${FUZZTIME:-20000x}"
}

suite_golden() { ## golden hashes on amd64 v1, amd64 v3, 386 and arm64
    setup
    scripts/golden.sh
}

suite_macos() { ## go vet for macOS; TIER=ci only checks the types
    if [[ $tier == ci ]]; then
        "$go" -C internal/tools run ./typecheck darwin arm64 "$PWD"
    else
        # The code never runs, so it needs neither optimization nor debugging information.
        GOOS=darwin GOARCH=arm64 GOGC=400 "$go" vet -gcflags='all=-N -l -dwarf=false' ./...
    fi
    echo "macos: ok"
}

suite_baseline() { ## lint and test the comparison build, whose code is not in the shipped binary
    make bin/golangci-lint
    bin/golangci-lint run --allow-serial-runners --build-tags "subak_portable,$(scripts/suite.sh --tags | paste -sd , -)" \
        ./cmd/internal/cli ./chaos/scenarios ./internal/core ./internal/node ./enforce/bucket
    tagged
}

suite_benchmarks() { ## one run of each Go benchmark
    SUBAK_TIER=ci GOGC=400 make bench BENCHTIME=1x
}

suite_peers() { ## the tests of make bench-peers, and each of its measurements once
    setup
    scripts/bench-peers.sh test
}

# Simulations

suite_campaigns() { ## the first seeds of each campaign of make sim
    make sim CAMPAIGN=all TIER="$tier"
}

suite_mutants() { ## disable each protocol rule in turn, and check that a test or simulator notices
    "$go" run ./chaos/mutants ${flags[@]+"${flags[@]}"}
}

suite_explore() { ## every interleaving in small models of the ledger; some minutes for each
    # A world keeps several gigabytes of states, which GOGC would multiply.
    export GOMEMLIMIT=${GOMEMLIMIT:-10GiB}
    EXPLORE_WORLD=${EXPLORE_WORLD:-all} go_test -count 1 -v -timeout 0 -run TestExploreLong ./allocator/ledger
}

suite_explore-voting() { ## every sequence of restarts, pauses and lost disks under a strict key limit
    go_test -tags slow -count 1 -v -run TestExploreVoting ./internal/keylimit/replication -deep
}

suite_hour() { ## an hour of deploys, scaling and pauses in virtual time, which must leave no alarm and exact invoices
    go_test -tags slow -count 1 -run DeploysScalingAndPauses ./chaos/nodes -routine 1h
}

suite_agents() { ## coding agents and floods at a model gateway, beside direct calls; FLAGS='-from 1 -seeds 8' for other plans
    GOGC=400 tagged
}

suite_adapt-claims() { ## all expectations of adapt at 1, 5 and 50 simulated nodes
    SUBAK_TIER=full go_test -tags slow -count 1 ./chaos/adapt -seeds 2
}

suite_tables() { ## compare the manual's simulated tables with their commands' output; FLAGS=-update rewrites them
    # 330 simulated nodes keep several gigabytes, which GOGC would multiply.
    GOGC=400 GOMEMLIMIT=${GOMEMLIMIT:-10GiB} tagged -timeout 0
}

# Releases and packages

# build_release builds the last release, before any test that depends on timing, or that runs in a network namespace
# and so cannot download its modules.
build_release() {
    scripts/released.sh >/dev/null
}

suite_api() { ## the last release's Go programs, commands, flags, routes, configuration fields and metrics are still there
    make build
    build_release
    go_test -tags upgrade -count 1 -v -parallel 4 -run '^TestAPI' ./testbed/upgrade
    tagged # the Go programs in the manual of the last release
}

suite_upgrade() { ## upgrade a cluster of the last release under load, and roll it back; RUN=TestFreeze freezes its data
    make build
    build_release
    slice Upgrade
    [[ -n $run ]] || flags+=(-skip '^Test(API|Freeze)')
    if [[ ${flags[*]:-} == *-last-release* ]]; then # a flag that the suite's other package would refuse
        SUBAK_TIER=$tier go_test -tags upgrade,slow -count 1 -v -parallel 4 ./testbed/upgrade
    else
        tagged -parallel 4
    fi
}

suite_install() { ## go install and go get from a local git URL, run as one cluster
    build_release
    tagged
}

suite_package() { ## the deb from install to purge, under systemd in a clean Debian container; as root
    setup 'package clients'
    scripts/package-test.sh "$VERSION"
}

suite_kube() { ## the Helm chart against a real API server, with its pods as processes; as root
    make build
    build_release
    setup kube
    PATH=$PWD/bin:$PWD/bin/tools/bin:$PATH tagged -parallel 4
}

suite_alerts() { ## the alerts and the Grafana dashboard, with promtool
    SETUP_SKIP='engine compose nft' setup docker
    tagged
}

suite_docker() { ## five nodes in containers through a partition and a crash
    make build
    scripts/docker-smoke.sh
}

# Real nodes

suite_demos() { ## each form of subak demo
    make demo
    for form in --short --changes --tokens; do
        bin/subak demo --plain $form
    done
}

suite_drill() { ## subak drill on the file of every job of subak init, and beside real processes on the emulated WAN; as root
    tagged -parallel 3 -timeout 30m
}

suite_recovery() { ## accidents: nothing is lost, and service returns
    build_release
    slice 'TestCampaignOnRealProcesses|TestAMonthOfDeploys'
    tagged -parallel 8
}

suite_incidents() { ## cut, kill, pause and fill the disks of five nodes, and expect one page each; as root
    SETUP_SKIP='engine compose' setup docker
    tagged -parallel 2
}

suite_machines() { ## machines vanish, hang, move and sit behind firewalls; as root; FLAGS='-turnover-for 5m' for longer
    SETUP_SKIP='engine compose prometheus' setup docker
    tagged -parallel 4
}

suite_sick() { ## callers at healthy nodes fare no worse beside a sick node than beside a dead one; as root; RUN=SickNode/pauses for some
    tagged -parallel 3
}

suite_hundred() { ## up to 100 nodes under pages and a flood, through a power cut, a partition and a deploy; as root, on an idle machine; RUN=TestBudget for one, FLAGS='-nodes 20 -tick 200ms'
    build_release
    tagged
}

suite_promises() { ## every promise through every frontend, on an idle machine; RUN=Promises/near/nginx/pages for some, FLAGS=-update writes the manual's table
    setup
    name=frontends run=${run:-TestPromises} tagged -parallel 4
}

suite_frontends() { ## wishes, recipes, caches and released files at every frontend; RUN=Wishes/prefix/caddy for some
    setup
    build_release
    # Separately, or it would hide a pattern below that matches nothing.
    if [[ $tier == ci && -z $run ]]; then
        tagged -run PartialRun
        tagged -parallel 4 -run 'WishesCover|Wishes$/./^subak$|Wishes$/^(browsers|higher-route|remaining)$'
    fi
    # These need little CPU, measure no rate, and wait for no distant node.
    slice 'Promises/near/(nginx-4|haproxy-4|caddy|traefik|envoy)/pages|RealSite/one/(nginx-4|haproxy-4|caddy)/visitors|FailoverFromAHung|FailoverOfHAProxy|Stranger$/limit-on-three-machines/nginx-1|Stranger$/^gateway$|NginxNeedsOnly|CachedSites/passwords|ACacheRespondsAs/./(pages|streams|shared|other|no-way)'
    [[ -n $run ]] || flags+=(-skip TestPromises) # a suite of its own, so that make ci-full can resume between the two
    tagged -parallel 4
}

suite_pages() { ## pages and downloads during a flood, beside one node; PAGES=file has recorded pages, MIXED=executable runs every second node
    tagged ${PAGES:+-pages "$(realpath "$PAGES")"} ${MIXED:+-mixed "$(realpath "$MIXED")"}
}

suite_edge() { ## domains' caps, clearance and the challenge, in Chromium and behind proxies
    setup
    build_release
    tagged
}

suite_overload() { ## each job of subak init under a flood, with a stalled origin and a small or full disk; FLOOD=10m for longer
    tagged -timeout 0 ${FLOOD:+-flood "$FLOOD"}
}

suite_floods() { ## nginx and HAProxy under ten times their limit, and tenants at five nodes
    setup
    tagged
}

suite_scaling() { ## 3 to 20 to 2 nodes under load; FLAGS='-nodes 30 -limit 300 -stay 5s' also checks the utilization
    go_test -tags slow -count 1 -v ./testbed/scaling -nodes 20 -limit 150
}

suite_idle() { ## start, CPU time and traffic of up to 100 idle nodes, beside those of the last release; as root, on an idle machine
    build_release
    tagged
}

suite_cpu() { ## CPU time of 22 nodes under light traffic, beside that of the last release; FLAGS='-rate 0' for idle nodes
    tagged
}

suite_wait() { ## batches of 1,000 wait at three nodes beside a small team
    go_test -tags slow -count 1 -v -run BatchThatWaits ./internal/node -batch
}

suite_joint() { ## three nodes act as one shared bucket at a model provider
    tagged
}

suite_adapting() { ## three nodes follow origins that throttle, slow down and report false limits; RUN selects scenarios
    local scenes=$run run=
    tagged -scenes "$scenes"
}

suite_afterwards() { ## gateways that report costs afterwards, at one node and at three
    go_test -tags sidebyside -count 1 -v -run CostsAfterwards ./testbed/sidebyside
}

suite_testbed() { ## five scenarios of make testbed; as root
    make bin/testbed
    bin/testbed run --ci --out "$REPORTS/testbed-ci"
}

suite_relaychoice() { ## the relays that serf's coordinates choose, beside random ones, on the emulated WAN; as root
    tagged
}

# Clients

suite_clients() { ## lint and build the Node.js and Python clients, and run them and those of the last release beside Redis
    setup clients
    build_release
    scripts/clients-test.sh "$VERSION" -run "$run"
}

suite_clients-burst() { ## compare the clients' stores with Redis at up to 10,000 simultaneous calls
    setup clients
    FULL=1 scripts/clients-test.sh "$VERSION" -parallel 1 -run 'TestCurrentClients|TestCurrentApplications'
}

suite_sdks() { ## the providers' Node.js SDKs and four coding agents at three gateways
    setup sdks
    PATH=$PWD/bin/tools/bin:$PATH tagged
}

# With input from outside the repository

suite_sidebyside() { ## envoyproxy/ratelimit and Redis beside three nodes: REAL=/its/binary FILES=/dir,/dir
    needs REAL FILES
    tagged -skip CostsAfterwards -real "$REAL" -files "$FILES"
}

suite_recorded() { ## token counting against the recorded provider responses (VCR cassettes) in DIR
    needs DIR
    tagged -skip NoStatedUsage -cassettes "$(realpath "$DIR")"
}

suite_prices() { ## price the responses in DIR from the table PRICES, and compare with the LiteLLM that PYTHON can import
    needs DIR PRICES PYTHON
    mkdir -p bin
    go_test -tags recorded -count 1 -run NoStatedUsage ./enforce/cost \
        -cassettes "$(realpath "$DIR")" -prices "$(realpath "$PRICES")" -priced "$PWD/bin/priced.jsonl"
    LITELLM_LOCAL_MODEL_COST_MAP=True unshare --map-root-user --net "$PYTHON" scripts/compare-prices.py "$PRICES" bin/priced.jsonl
}
