# Subak. `make help` lists the targets.
SHELL       := /bin/bash
.SHELLFLAGS := -euo pipefail -c
GO          ?= go
BIN         := bin/subak
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS     := -s -w -X main.version=$(VERSION)
GOLANGCI    := bin/golangci-lint
# A count of runs: with a duration, the fuzzer may report its own deadline as a failure.
FUZZTIME    ?= 20000x
BENCHTIME   ?= 300ms
# Scenarios of make testbed, all when empty, and where the report goes.
SCENARIO    ?=
REPORTS     ?= bin/reports

# The flags of the shipped binary for every build, so that a package is compiled once.
export CGO_ENABLED := 0
export GOFLAGS     += -trimpath

.DEFAULT_GOAL := help
.PHONY: help setup build demo demo-short changes test test-long race baseline fuzz-smoke bench golden lint fmt sim demo-changes demo-tokens sim-timed \
    sim-smoke mutants explore figures scale evaluation evaluation-check bench-peers bench-peers-smoke bench-gateway recorded recorded-prices quota-floods testbed testbed-ci testbed-check contention docker ci clean

EVERYDAY = build demo test lint fmt reference ci ci-full sim scorecard mutants bench-peers install clean

help: ## list the everyday targets
	@for target in $(EVERYDAY); do sed -n "s/^$$target:.*## /$$target\t/p" $(MAKEFILE_LIST); done | $(COLUMNS_OF_HELP)
	@echo; echo "make help-all describes the other targets."

.PHONY: help-all
help-all: ## list all targets
	@sed -nE 's/^([a-z0-9-]+):.*## /\1\t/p' $(MAKEFILE_LIST) | sort | $(COLUMNS_OF_HELP)

COLUMNS_OF_HELP = awk -F'\t' '{printf "  %-20s %s\n", $$1, $$2}'

setup: ## install the programs that tests need (as root on Debian; elsewhere it lists what is missing)
	@scripts/setup.sh

build: ## build the static binary bin/subak
	@[[ -e $(BIN) ]] || echo "build: compiling, which can take a few minutes the first time"
	@$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/subak
	@echo "build: ok, $$(du -h $(BIN) | cut -f1) $(BIN)"

.PHONY: install package package-test release

# sudo often has no Go on its PATH; it then installs what make build left.
install: $(if $(shell command -v $(GO)),build) ## install the binary, manual, completions and systemd unit into PREFIX (/usr/local)
	@scripts/packaging/install.sh $(BIN)

package: ## deb, rpm, tarballs, images, clients, SBOMs and checksums in bin/dist; fewer with PLATFORMS=linux/amd64
	@scripts/package.sh '$(VERSION)'

package-test: ## the deb from install to purge, under systemd in a clean Debian container; as root
	@SETUP_WITH='package clients' scripts/setup.sh
	@scripts/package-test.sh '$(VERSION)'

release: ## test the tag VERSION=vX.Y.Z, then write its packages, chart and notes to bin/release
	@scripts/release.sh '$(VERSION)'

demo: build ## run five nodes under a flood for a minute, and check that the budget holds and pages arrive whole
	@$(BIN) demo

# Tests have small heaps, so that by default collections would take a quarter of their time.
test test-long test-repeat race bench-once: export GOGC := 400
# make test repeats the same cases of each property, so that its verdict depends only on the code.
# make test-long and make test-repeat search new ones.
test: export RAPID_SEED ?= 1
# Run more packages than there are cores, since many tests mostly wait. make lint runs vet.
GO_TEST = $(GO) test -shuffle=on -vet=off -p $$(($$(getconf _NPROCESSORS_ONLN) + $(if $(RACE),1,2)))
# All packages, the slowest first, so that no core is idle at the end.
SLOW_FIRST = ./testbed/scaling ./testbed/proxies ./internal/admin/web ./testbed/... ./...

test: setup ## run all tests, with short random searches; RACE=1 adds the race detector
ifdef RACE
	@$(MAKE) --no-print-directory race
	@scripts/check.sh test-pure $(GO_TEST) -short $(NOT_LONG) $$($(GO) list ./... | grep -E $(IS_PURE))
	@scripts/check.sh test $(GO_TEST) -short $(NOT_LONG) $$($(call NAMES,norace) | tr ' ' '\n' | grep -vE $(IS_PURE))
else
	@scripts/check.sh test $(GO_TEST) -short $(SLOW_FIRST)
endif

.PHONY: test-race test-repeat
test-race:
	@$(MAKE) --no-print-directory test RACE=1

test-repeat: setup ## find tests that fail at random: TIMES=20 shuffled runs of the short tests; PACKAGES=./a/... RUN=regexp JOBS=n
	@RUN='$(RUN)' scripts/test-repeat.sh $(or $(TIMES),20) $(or $(JOBS),1) $(or $(PACKAGES),./...)

# With RACE=1 and test-long, a test runs once: under the race detector if it can, and a search at full length.
NAMES    = git ls-files '*_test.go' ':!testbed/peers' | $(GO) run internal/tools/testnames/main.go $(1)
NOT_LONG = -skip "$$($(call NAMES,long) | cut -d' ' -f2)"

test-long: setup ## run the random searches at full length
	@scripts/check.sh test-long $(GO_TEST) $$($(call NAMES,long))

# A pure package starts no goroutine, which make lint checks, so its tests run without the race
# detector. They are the longest tests, and the detector would make them ten times slower. The
# exceptions are the ledger's explorer and the scorecard, whose workers share no ledger or cluster.
PURE  = allocator allocator/ledger(/.*)? allocator/steer gossip/wire enforce/(drf|glob|wide)
PURE += chaos chaos/(adapt|churn|figures|keylimits|mixed|nodes/history|scenarios|schedule|scorecard|serving|timed) testbed/(checker|render|scenario)
PURE += internal/sim/(bound|contention|engine|service|topology|visitors) internal/admin/(scaffold|snippet) internal/cluster/lineage
PURE += internal/base/(calendar|csvfile|glob|promseries|textfile|wide|yamlfile) internal/model/epoch
PURE += internal/keylimit/(count|replication|table|wire) internal/ratelimit/tree
PURE += internal/core internal/core/(allowance|change|chunked|drift|local|membership|pace|rows|share|steering|tenants)
IS_PURE = '^(github.com/subak-io/subak|\.)/($(subst $() ,|,$(PURE)))$$'

# By default the detector makes each package wait a second before it exits. It slows chaos/nodes to
# about ten minutes on two busy cores, which is the default timeout.
race: ## run the tests of all packages that start goroutines under the race detector
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 scripts/check.sh race $(GO_TEST) -short -race -timeout 30m $$($(GO) list $(SLOW_FIRST) | grep -vE $(IS_PURE))

baseline: $(GOLANGCI) ## lint and test the comparison build, whose code is not in the shipped binary
	@$(GOLANGCI) run --build-tags baseline,subak_portable ./cmd/internal/cli ./chaos/scenarios ./internal/core ./internal/node ./enforce/internal/bucket
	@scripts/check.sh baseline $(GO) test -tags baseline -run Baseline ./cmd/internal/cli ./chaos/scenarios ./internal/core ./internal/node

fuzz-smoke: ## each fuzz target FUZZTIME times (or e.g. FUZZTIME=60s)
	@scripts/fuzz.sh $(FUZZTIME)

BENCHED = $$(git grep -l '^func Benchmark' -- '*_test.go' ':!testbed/peers' | xargs dirname | sort -u | sed 's|^|./|')

bench: ## run the Go benchmarks; they print figures and check no target
	@scripts/check.sh bench $(GO) test -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) $(BENCHED)

bench-peers: ## compare speed with other limiters and bare servers; about 20 minutes on a quiet machine
	@scripts/bench-peers.sh

recorded: ## check token counting against the recorded provider responses (VCR cassettes) in DIR
	$(GO) test -tags recorded -count 1 -v -run Recorded ./enforce/cost -cassettes "$(abspath $(DIR))"

recorded-prices: ## price the responses in DIR from the table PRICES, and compare with the LiteLLM that PYTHON can import
	@mkdir -p bin
	$(GO) test -tags recorded -count 1 -run NoStatedUsage ./enforce/cost -cassettes "$(abspath $(DIR))" -prices "$(abspath $(PRICES))" -priced "$(abspath bin/priced.jsonl)"
	LITELLM_LOCAL_MODEL_COST_MAP=True unshare --map-root-user --net "$(PYTHON)" scripts/compare-prices.py "$(PRICES)" bin/priced.jsonl

bench-gateway: ## compare a gateway's latency and CPU with the program LITELLM, or with the OLDER build of subak; two minutes
	@scripts/bench-gateway.sh $(if $(OLDER),"$(OLDER)" -older,"$(LITELLM)")

quota-floods: setup ## nginx and HAProxy under ten times their limit, and tenants at five nodes: three minutes, on a quiet machine
	@scripts/check.sh quota-floods $(GO) test -tags floods -count 1 -v -p 1 -run '^TestFlood|TenantsOverFiveProcesses' ./testbed/proxies ./cmd/internal/cli

bench-peers-smoke: ## the benchmark's own tests, and each of its measurements once
	@scripts/bench-peers.sh test

golden: ## golden hashes on amd64 v1, amd64 v3, 386, and arm64 (emulated where possible)
	@scripts/golden.sh

bin/sim: $(shell git ls-files '*.go' go.mod go.sum)
	@$(GO) build -ldflags '-s -w' -o $@ ./chaos/sim

# Each campaign has a command, which takes the first seed and the number of seeds. It also has three
# numbers of seeds: the default, that of SIZE=ci-full and that of SIZE=ci.
CAMPAIGNS = ledger timed fetching takeover takeover-timed mixed keys nodes
SIM_RUN.ledger         = bin/sim --first $1 --seeds $2
SIM_RUN.timed          = $(SIM_RUN.ledger) --adversary timed
SIM_RUN.fetching       = $(SIM_RUN.ledger) --adversary fetching
SIM_RUN.takeover       = $(SIM_RUN.ledger) --takeover
SIM_RUN.takeover-timed = $(SIM_RUN.timed) --takeover --faults 12
SIM_RUN.mixed          = $(SIM_RUN.ledger) --adversary mixed
SIM_RUN.keys           = scripts/check.sh sim-keys $(GO) test -count 1 -timeout 0 -v -run NoFault ./chaos/keylimits -first $(if $(SIZE),101,$1) -seeds $2
SIM_RUN.nodes          = $(GO) test -c -o bin/nodes.test ./chaos/nodes; scripts/sim-nodes.sh bin/nodes.test $1 $2 $(or $(JOBS),$$(nproc))
SIM_SEEDS.ledger         = 20000 36000 8000
SIM_SEEDS.timed          = 200 140 30
SIM_SEEDS.fetching       = 1000 120 20
SIM_SEEDS.takeover       = 20000 10000 2500
SIM_SEEDS.takeover-timed = 200 40 10
SIM_SEEDS.mixed          = 20000 3000 750
SIM_SEEDS.keys           = 20000 2000 500
SIM_SEEDS.nodes          = 500 100 25
SIM_CHOSEN = $(if $(filter all,$(CAMPAIGN)),$(CAMPAIGNS),$(or $(CAMPAIGN),ledger))
SIM_COLUMN = $(if $(SIZE),$(if $(filter ci-full,$(SIZE)),2,$(if $(filter ci,$(SIZE)),3,$(error SIZE must be ci or ci-full))),1)
SIM_COUNT  = $(or $(if $(SIZE),,$(SEEDS)),$(word $(SIM_COLUMN),$(SIM_SEEDS.$1)))

sim: $(if $(filter-out keys nodes,$(SIM_CHOSEN)),bin/sim) ## run a simulated fault campaign: CAMPAIGN=ledger SEEDS=n FROM=seed; see docs/internals/campaign.md
	$(if $(filter-out $(CAMPAIGNS),$(SIM_CHOSEN)),$(error CAMPAIGN must be all, or any of: $(CAMPAIGNS)))
	@$(foreach c,$(SIM_CHOSEN),$(call SIM_RUN.$c,$(or $(if $(SIZE),,$(or $(FROM),$(FIRST))),1),$(call SIM_COUNT,$c)) $(ARGS);)

# Aliases of make sim.
SIM = $(MAKE) --no-print-directory sim
.PHONY: sim-takeover sim-mixed sim-keys sim-nodes sim-takeover-smoke sim-mixed-smoke sim-keys-smoke sim-nodes-smoke sim-slices
sim-mixed sim-keys sim-nodes:
	@+$(SIM) CAMPAIGN=$(@:sim-%=%)
sim-timed:
	@+$(SIM) CAMPAIGN=timed SEEDS=$(TIMEDSEEDS)
sim-takeover:
	@+$(SIM) CAMPAIGN=takeover
	@+$(SIM) CAMPAIGN=takeover-timed SEEDS=$(TIMEDSEEDS)
sim-mixed-smoke sim-keys-smoke sim-nodes-smoke:
	@+$(SIM) SIZE=ci-full CAMPAIGN=$(@:sim-%-smoke=%)
sim-smoke:
	@+$(SIM) SIZE=ci-full CAMPAIGN='ledger timed fetching'
sim-takeover-smoke:
	@+$(SIM) SIZE=ci-full CAMPAIGN='takeover takeover-timed'
sim-slices:
	@+$(SIM) SIZE=ci CAMPAIGN=all

.PHONY: sim-hour
sim-hour: ## an hour of deploys, scaling and pauses in virtual time, which must leave no alarm and exact invoices
	@scripts/check.sh $@ $(GO) test -count 1 -timeout 0 -run DeploysScalingAndPauses ./chaos/nodes -routine 1h

mutants: ## disable each protocol rule in turn, and check that a test or simulator notices
	@$(GO) run ./chaos/mutants

explore: ## check every interleaving of small models; some minutes for each
	@EXPLORE_WORLD=all scripts/check.sh explore $(GO) test ./allocator/ledger -run TestExploreLong -count=1 -v -timeout 0

.PHONY: explore-voting
explore: explore-voting
explore-voting: ## its part on strict key limits: every sequence of restarts, pauses and lost disks, about a minute
	@scripts/check.sh $@ $(GO) test ./internal/keylimit/replication -run TestExploreVoting -count=1 -v -timeout 0 -deep

.PHONY: adapt adapt-claims
adapt: ## compare adapt with other algorithms at 1, 5 and 50 simulated nodes
	@$(GO) run ./chaos/adapt -seeds 6

adapt-claims: ## check all expectations of adapt at 1, 5 and 50 simulated nodes; some minutes
	@scripts/check.sh $@ $(GO) test ./chaos/adapt -count=1 -timeout 0 -seeds 2

figures: ## measure reaction time, utilization and recovery of simulated nodes in 22 cities
	@$(GO) run ./chaos/figures

.PHONY: scorecard
scorecard: ## compare simulated clusters with one central limiter on 500 generated cases; about ten minutes; ARGS='-named -v' for others
	@GOGC=400 $(GO) run ./chaos/scorecard $(ARGS)

scale: ## measure traffic and reaction time of 22, 100 and 330 simulated nodes; some minutes
	@$(GO) run ./chaos/figures scale

evaluation: build ## write the tables in docs/internals/reports/evaluation.md
	@scripts/evaluation.sh

evaluation-check: build ## check that the evaluation's tables match the command's output
	@scripts/evaluation.sh --check

changes: build ## change the budget, classes and nodes of a running cluster under load; one minute
	@$(BIN) demo --changes

bin/testbed: $(shell git ls-files '*.go' '*.yaml' go.mod go.sum)
	@$(GO) build -ldflags '-s -w' -o $@ ./testbed/cmd

testbed: bin/testbed ## run real nodes on an emulated WAN and write a report, as root; SCENARIO=name runs one scenario
	@bin/testbed run $(SCENARIO) --out $(REPORTS)/testbed

.PHONY: testbed-report
testbed-report: bin/testbed ## run the testbed and update docs/internals/reports/testbed.md, even if an expectation fails
	@rm -f $(REPORTS)/testbed/summary.md
	@bin/testbed run --out $(REPORTS)/testbed || status=$$?; \
	    cp $(REPORTS)/testbed/summary.md docs/internals/reports/testbed.md; \
	    rm -f docs/internals/reports/testbed-*.svg; \
	    cp $(REPORTS)/testbed/testbed-*.svg docs/internals/reports/; \
	    exit $${status:-0}

testbed-ci: bin/testbed ## the five scenarios that ci-full runs
	@bin/testbed run --ci --out $(REPORTS)/testbed-ci

.PHONY: relay-choice
relay-choice: ## the relays that serf's coordinates choose, beside random ones, on the emulated WAN: seven minutes
	@$(GO) test -tags relaychoice -count=1 -timeout 30m -v -run TestTheRelay ./testbed/run

testbed-check: bin/testbed ## what this machine lacks for the testbed
	@bin/testbed check

contention: bin/testbed ## the eight contention scenarios on real processes beside the simulator
	@bin/testbed run --group contention --out $(REPORTS)/contention

# The settings of make build, so that these tests use its cache. With a cold cache, the ten builds of
# install-test take longer than the default timeout.
RELEASE_TEST = GOFLAGS="-trimpath $$($(GO) env GOFLAGS)" scripts/check.sh $@ $(GO) test -tags release -count=1 -parallel 4 -timeout 30m -v
.PHONY: released api-check upgrade-test upgrade-last install-test

released:
	@scripts/released.sh >/dev/null

api-check: released build ## every release's Go API, flags, routes, configuration fields and metrics are still there
	@scripts/api-check.sh
	@$(RELEASE_TEST) ./testbed/upgrade -run API

upgrade-test: released build ## upgrade a cluster of each release under load, with all that it stored, and roll it back
	@$(RELEASE_TEST) ./testbed/upgrade -run Upgrade

# Each test has a subtest for each release, named after the first seven digits of its commit.
upgrade-last: released build ## the part of upgrade-test that uses the last release
	@$(RELEASE_TEST) ./testbed/upgrade -run "Upgrade/$$(tail -n 1 .ci/released | cut -c1-7)"

install-test: released ## go install, go get and compat/ from a local git URL, run as one cluster
	@$(RELEASE_TEST) ./testbed/install

docker: build ## run five nodes in containers through a partition and a crash, and check the budget
	@scripts/docker-smoke.sh

.PHONY: chart-test
.PHONY: scale-test
scale-test: ## 3 to 30 to 2 real nodes with nodes: auto, under load; needs two free cores
	@scripts/check.sh scale-test $(GO) test -count=1 -v ./testbed/scaling -nodes 30 -limit 300 -stay 5s

.PHONY: bench-snapshot
bench-snapshot: ## time and memory of a snapshot's restore and save at three nodes; KEYS=1000000
	$(GO) test -tags recovery -count=1 -timeout 30m -v -run ALargeSnapshot ./testbed/recovery -snapshot-keys $(or $(KEYS),1000000)

.PHONY: recovery-test
recovery-test: released ## accidents on real processes: nothing is lost, and service returns; RUN=regexp for some
	@scripts/check.sh recovery-test $(GO) test -tags recovery -count=1 -parallel 8 -timeout 30m -v -run '$(RUN)' ./testbed/recovery

.PHONY: incidents-test
incidents-test: ## cut, kill, pause and fill the disks of five real nodes, and expect one page each; as root, with Prometheus; ten minutes
	@scripts/check.sh incidents-test $(GO) test -tags recovery -count=1 -parallel 2 -timeout 20m -v -run '$(RUN)' ./testbed/incidents

.PHONY: pages-test
pages-test: ## visitors' pages and downloads at real nodes during a flood, beside one node: eight minutes; RUN=regexp for some, PAGES=file for recorded pages, MIXED=executable for every second node
	@scripts/check.sh pages-test $(GO) test -tags pages -count=1 -timeout 20m -v -run '$(RUN)' ./testbed/pages -pages '$(abspath $(PAGES))' -mixed '$(abspath $(MIXED))'

.PHONY: frontends-test
frontends-test: ## every promise through every frontend, near and across continents: about 25 minutes; RUN=Promises/near/nginx/pages for some, FLAGS=-update writes the manual's table
	@scripts/check.sh frontends-test $(GO) test -tags frontends -vet=off -count=1 -parallel 4 -timeout 60m -v -run '$(RUN)' ./testbed/frontends $(FLAGS)

# This promise needs little CPU, measures no rate, and waits for no distant node.
.PHONY: frontends-slice
frontends-slice: ## calm pages through each kind of proxy, as in make ci
	@$(MAKE) --no-print-directory frontends-test RUN='PartialRun|Promises/near/(nginx-4|haproxy-4|caddy|traefik|envoy)/pages'

.PHONY: edge-test
edge-test: ## domains' caps, clearance and the challenge at real nodes, in Chromium and behind proxies: about fifteen minutes; RUN=regexp for some
	@scripts/check.sh edge-test $(GO) test -tags edge -count=1 -timeout 30m -v -p 1 -run '$(RUN)' ./testbed/edge/...

.PHONY: overload-test
overload-test: ## the files of every subak init job under a flood, with a stalled origin and a small or full disk: two minutes; FLOOD=10m for longer, RUN=regexp for some
	@scripts/check.sh overload-test $(GO) test -tags overload -count=1 -timeout 0 -v -run '$(RUN)' ./testbed/overload $(if $(FLOOD),-flood $(FLOOD))

.PHONY: recovery-slice
recovery-slice: ## one run of the campaign on real processes, as in make ci
	@$(MAKE) --no-print-directory recovery-test RUN=TestCampaignOnRealProcesses

.PHONY: joint-test
joint-test: ## check that three real nodes act as one shared bucket at a model provider; four minutes
	@scripts/check.sh joint-test $(GO) test -tags joint -count=1 -v ./testbed/upstream

.PHONY: wait-test
wait-test: ## batches of 1,000 wait at three nodes beside a small team: three minutes, on a quiet machine
	@scripts/check.sh wait-test $(GO) test -count=1 -v -run BatchThatWaits ./internal/node -batch

.PHONY: adapt-test
adapt-test: ## three real nodes follow origins that throttle, slow down and lie: eight minutes on idle cores; RUN=regexp for some
	@scripts/check.sh adapt-test $(GO) test -tags adapting -count=1 -timeout 20m -v ./testbed/upstream -scenes '$(RUN)'

.PHONY: sdk-test sdk-figures
sdk-test: ## the providers' Node SDKs, Codex CLI and Claude Code against the three nodes of subak init --job gateway; RUN=regexp for some
	@SETUP_WITH=sdks scripts/setup.sh
	@PATH="$(CURDIR)/bin/tools/bin:$$PATH" scripts/check.sh sdk-test $(GO) test -tags 'sdks $(TAGS)' -count=1 -timeout 30m -v -run '$(RUN)' ./testbed/sdks $(FLAGS)

sdk-figures: ## run sdk-test and also check its delays and utilization; needs two free cores
	@$(MAKE) --no-print-directory sdk-test TAGS=figures FLAGS=-timing

.PHONY: clients-test clients-burst
clients-test: released ## lint and build the Node.js and Python clients, and run them and those of each release against real nodes and beside Redis; RUN=regexp for some
	@SETUP_WITH=clients scripts/setup.sh
	@scripts/clients-test.sh '$(VERSION)' -run '$(RUN)'

clients-burst: ## compare the clients' stores with Redis at up to 10,000 simultaneous calls, with the default timeout; needs an idle machine
	@SETUP_WITH=clients scripts/setup.sh
	@FULL=1 scripts/clients-test.sh '$(VERSION)' -parallel 1 -run 'TestCurrentClients|TestCurrentApplications'

.PHONY: side-by-side costs-afterwards
BY_HAND = scripts/check.sh $@ $(GO) test -tags sidebyside -timeout 30m -count=1 -v ./testbed/sidebyside
side-by-side: ## envoyproxy/ratelimit and Redis beside three nodes: REAL=/its/binary FILES=/dir,/dir [FLAGS='-calls n']; needs redis-server
	@$(BY_HAND) -run SideBySide -real '$(REAL)' -files '$(FILES)' $(FLAGS)

costs-afterwards: ## gateways that report costs afterwards, against one real node and three: over a minute
	@$(BY_HAND) -run CostsAfterwards

# Without -stay it checks the limit and the rosters, but not the utilization, which needs an idle machine.
.PHONY: scale-smoke
scale-smoke: ## 3 to 20 to 2 real nodes under load, as in ci-full
	@scripts/check.sh scale-smoke $(GO) test -count=1 -v ./testbed/scaling -nodes 20 -limit 150

chart-test: build ## the Helm chart against a real API server, its pods as processes; as root
	@SETUP_WITH=kube scripts/setup.sh
	@PATH="$(CURDIR)/bin:$(CURDIR)/bin/tools/bin:$$PATH" scripts/check.sh chart-test \
	    $(GO) test -tags kube -count=1 -parallel 4 -timeout 20m -v ./testbed/kube

$(GOLANGCI): internal/tools/go.mod
	@$(GO) build -modfile=internal/tools/go.mod -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

HIDDEN_STEPS = $(GO) run $(filter-out %_test.go,$(wildcard internal/tools/hiddensteps/*.go))

lint: $(GOLANGCI) ## check formatting, vet, hidden steps, import direction, clocks in pure packages and links in the docs
	@scripts/layers.sh
	@scripts/citations.sh
	@cd internal/tools && ../../scripts/check.sh lint-tools $(GO) test ./hiddensteps
	@git ls-files '*.go' | $(HIDDEN_STEPS) || { echo "lint: FAILED, make fmt moves these statements"; exit 1; }
	@! git grep -nE '^\s*go [a-zA-Z]|\.Go\(|sim\.Parallel\(' -- $$($(GO) list -f '{{.ImportPath}}' ./... | grep -E $(IS_PURE) | sed 's|.*subak/|:(glob)|; s|$$|/*.go|') \
	    ':!allocator/ledger/explore_test.go' ':!chaos/scorecard/main.go' \
	    || { echo "lint: FAILED, a pure package starts a goroutine: take it out of PURE in the Makefile"; exit 1; }
	@cd internal/tools && ../../$(GOLANGCI) run ./hiddensteps
	@$(GOLANGCI) run ./... && echo "lint: ok"

.PHONY: reference
reference: ## regenerate the reference pages, the JSON Schema and the OpenAPI description
	@$(GO) run ./cmd/internal/reference && echo "reference: ok"

fmt: ## format the Go sources, and give each step that an if hides its own line
	@git ls-files '*.go' | $(HIDDEN_STEPS) -fix
	@gofmt -w $$(git ls-files '*.go') && echo "fmt: ok"

# Steps marked "beside:" only compute, and run in the background at low priority.
CI_STEPS = setup build bin/sim lint beside:sim-slices test api-check upgrade-last recovery-slice frontends-slice clients-test demo

ci: ## the checks for every change, in at most 30 minutes on two cores; prints the time of each step
	@MAKE='$(MAKE)' scripts/steps.sh $(CI_STEPS)

# Each step of CI_STEPS is here too, or is a part of a step that is. The fuzzer reports a long delay
# as a hang, so it starts when the foreground steps mostly wait for real processes.
CI_FULL_STEPS = setup build bin/sim lint beside:sim-smoke,sim-mixed-smoke,sim-nodes-smoke,sim-hour beside:evaluation-check,mutants,golden,sim-keys-smoke,sim-takeover-smoke \
    test test-race test-long in-pairs chart-test recovery-test beside:fuzz-smoke upgrade-test scale-smoke sdk-test clients-test clients-burst pages-test frontends-test edge-test overload-test demo demo-short demo-changes testbed-ci docker \
    incidents-test adapt-test joint-test quota-floods scorecard explore

.PHONY: ci-full
ci-full: ## the checks for a release: those of make ci, the race detector, all releases, longer campaigns, packages and containers; resumes on the same commit
	@STEPS_NAME=$@ STEPS_PASSED=bin/ci-full MAKE='$(MAKE)' scripts/steps.sh $(CI_FULL_STEPS)

# Each of these keeps about one core busy, and none depends on timing.
.PHONY: in-pairs
in-pairs: released
	@$(MAKE) --no-print-directory -j 2 -O bench-peers-smoke install-test package-test bench-once api-check baseline
	@echo "in-pairs: ok"

.PHONY: bench-once
bench-once:
	@scripts/check.sh $@ $(GO) test -short -run '^$$' -bench . -benchtime 1x $(BENCHED)

demo-short: build ## the demo at a third of its length, plain output
	@$(BIN) demo --plain --short

demo-tokens: build ## three gateways share a provider's account: keys, dollars, failover, the bill
	@$(BIN) demo --tokens

demo-changes: build
	@$(BIN) demo --plain --changes

clean: ## remove bin/
	@rm -rf bin && echo "clean: ok"
