# Subak. `make help` lists the targets.
SHELL       := /bin/bash
.SHELLFLAGS := -euo pipefail -c
GO          ?= go
BIN         := bin/subak
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS     := -s -w -X main.version=$(VERSION)
GOLANGCI    := bin/golangci-lint
BENCHTIME   ?= 300ms
# Scenarios of make testbed, all when empty, and where the report goes.
SCENARIO    ?=
REPORTS     ?= bin/reports

# The flags of the shipped binary for every build, so that a package is compiled once.
export CGO_ENABLED := 0
export GOFLAGS     += -trimpath
# Tests run in more packages at once than there are cores, since many of them mostly wait.
export TEST_JOBS   ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))
export GO VERSION REPORTS

.DEFAULT_GOAL := help
.PHONY: $(shell sed -nE 's/^([a-z -]+):( .*)?$$/\1/p' Makefile)

help: ## list the targets
	@sed -nE 's/^([a-z-]+):.*## /\1:/p' Makefile | while IFS=: read -r name text; do printf '  %-15s %s\n' "$$name" "$$text"; done

build: ## build the static binary bin/subak
	@[[ -e $(BIN) ]] || echo "build: compiling, which can take a few minutes the first time"
	@GOGC=400 $(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/subak
	@echo "build: ok, $$(du -h $(BIN) | cut -f1) $(BIN)"

demo: build ## drill five nodes with floods, partitions, a crash and a deploy, and check that the budget holds
	@$(BIN) demo

# Tests and the compiler have small heaps, so that by default collections would take a quarter of their time.
test test-repeat faults: export GOGC := 400
# make test repeats the same cases of each property, so that its verdict depends only on the code.
# make ci-full and make test-repeat search new ones.
test: export RAPID_SEED ?= 1

test: ## go test ./..., which needs only Go, and repeats only what a change affects
	@echo "test: compiling what has changed, which takes several minutes the first time"
	@scripts/check.sh test $(GO) test -vet=off -p $(TEST_JOBS) $(FLAGS) ./...

test-repeat: ## find tests that fail at random: TIMES=20 shuffled runs; PACKAGES=./a/... RUN=regexp JOBS=n TAGS=slow
	@scripts/test-repeat.sh $(or $(TIMES),20) $(or $(JOBS),1) $(or $(PACKAGES),./...)

# make faults takes the packages of the binary and of the library, unless PACKAGES names others.
CORE    = ./allocator/... ./gossip/wire ./enforce ./enforce/{bucket,internal/match} ./internal/core/{membership,change,share} \
    ./internal/keylimit/{count,replication} ./internal/sharedbucket
SHIPPED = $$($(GO) list -deps -f '{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}' . ./cmd/subak ./enforce/...)

faults: export RAPID_SEED ?= 1
faults: ## list the faults that no test notices: SINCE=commit, PACKAGES=./a/... or core, SAMPLE=n SEED=s, FLAGS='-distance 2'
	$(if $(SINCE)$(PACKAGES)$(SAMPLE),,$(error say where to put faults, as in make faults SINCE=HEAD or make faults PACKAGES=./allocator))
	@$(GO) -C internal/tools build -o ../../bin/faults ./faults
	@bin/faults $(if $(SINCE),-since $(SINCE)) $(if $(SAMPLE),-sample $(SAMPLE) -seed $(or $(SEED),1)) $(FLAGS) \
	    $(if $(filter core,$(PACKAGES)),$(CORE),$(or $(PACKAGES),$(SHIPPED)))

# Some systems set NAME in the environment.
NAME =
suite: ## run the suite NAME; without NAME, list the suites with their times and last passes
	@scripts/suite.sh $(NAME)

# Steps marked "beside:" only compute, and run in the background at low priority.
CI_STEPS = setup build test beside:lint,suite/macos beside:suite/slow-pure beside:suite/campaigns \
    suite/slow suite/race suite/api suite/upgrade suite/recovery suite/frontends suite/clients demo

ci: ## the checks for every change; installs what they need, and prints the time of each
	@MAKEFLAGS= TIER=ci RUN= FLAGS= MAKE='$(MAKE)' scripts/steps.sh $(CI_STEPS)

# Two lanes of suites that only compute. All other suites run one after the other, and those that need an idle machine
# run before the lanes start.
ALONE  = suite/promises suite/idle suite/hundred
LANE_1 = suite/campaigns,suite/mutants,suite/explore,suite/explore-voting,suite/hour
LANE_2 = suite/macos,suite/slow-pure,suite/seeded,suite/adapt-claims,suite/tables

ci-full: setup build ## all suites; continues after a failure, records passes in .ci/passed and resumes from there, and ends with one table
	@scripts/suite.sh
	@others=$$(scripts/suite.sh --names | sed 's|^|suite/|' | grep -vxFf <(tr ", " "\n" <<<"$(ALONE),$(LANE_1),$(LANE_2)")); \
	    CI=true MAKEFLAGS= TIER= RUN= FLAGS= STEPS_NAME=$@ STEPS_RESUME=1 MAKE='$(MAKE)' scripts/steps.sh lint test $(ALONE) beside:$(LANE_1) beside:$(LANE_2) $$others

setup: ## install the programs that suites need (as root on Debian; elsewhere it lists what is missing)
	@scripts/setup.sh

$(GOLANGCI): internal/tools/go.mod
	@$(GO) build -modfile=internal/tools/go.mod -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

HIDDEN_STEPS = $(GO) run $(filter-out %_test.go,$(wildcard internal/tools/hiddensteps/*.go))

MIXED_CONDITIONS = $(GO) run $(filter-out %_test.go,$(wildcard internal/tools/conditions/*.go))

TOOLS = ./conditions ./faults/... ./hiddensteps ./steps ./testnames ./typecheck

# The tag baseline replaces shipped files, so its suite lints it separately.
LINT_TAGS = $$(scripts/suite.sh --tags | grep -vx baseline | paste -sd , -)

# Two pure packages may start goroutines: the workers of the explorer and of the scorecard share no ledger or cluster.
lint: $(GOLANGCI) ## check formatting, vet, hidden steps, mixed conditions, import direction, names of releases, clocks in pure packages and links in the docs
	@scripts/layers.sh
	@scripts/lint-paths.sh
	@scripts/citations.sh
	@scripts/lint-releases.sh
	@cd internal/tools && ../../scripts/check.sh lint-tools $(GO) test $(TOOLS)
	@git ls-files '*.go' | $(HIDDEN_STEPS) || { echo "lint: FAILED, make fmt moves these statements"; exit 1; }
	@git ls-files '*.go' | $(MIXED_CONDITIONS) || { echo "lint: FAILED, see How to write in CONTRIBUTING.md"; exit 1; }
	@pure=$$($(GO) list ./... | sed 's|.*subak/||' | grep -xEf scripts/pure.txt | sed 's|^|:(glob)|; s|$$|/*.go|'); \
	    ! git grep -nE '^\s*go [a-zA-Z]|\.Go\(|sim\.Parallel\(' -- $$pure \
	    ':!allocator/ledger/explore_test.go' ':!chaos/scorecard/main.go' \
	    || { echo "lint: FAILED, a pure package starts a goroutine: take it out of scripts/pure.txt"; exit 1; }
	@cd internal/tools && ../../$(GOLANGCI) run $(TOOLS)
	@$(GOLANGCI) run --build-tags "$(LINT_TAGS)" ./... && echo "lint: ok"

reference: ## regenerate the reference pages, the JSON Schema and the OpenAPI description
	@$(GO) run ./cmd/internal/reference && echo "reference: ok"

fmt: ## format the Go sources, and give each step that an if hides its own line
	@git ls-files '*.go' | $(HIDDEN_STEPS) -fix
	@gofmt -w $$(git ls-files '*.go') && echo "fmt: ok"

bin/sim: $(shell git ls-files '*.go' go.mod go.sum 2>/dev/null)
	@$(GO) build -ldflags '-s -w' -o $@ ./chaos/sim

sim: ## run a simulated fault campaign: CAMPAIGN=ledger SEEDS=n FROM=seed; see docs/internals/campaign.md
	@scripts/sim.sh $(ARGS)

figures: ## measure reaction time, utilization and recovery of simulated nodes in 22 cities
	@$(GO) run ./chaos/figures

scorecard: ## compare simulated clusters with one central limiter on 500 generated cases; about ten minutes; ARGS='-named -v' for others
	@GOGC=400 $(GO) run ./chaos/scorecard $(ARGS)

scale: ## measure traffic and reaction time of 22, 100 and 330 simulated nodes; about 15 minutes, and over 10 GB
	@$(GO) run ./chaos/figures scale

bin/testbed: $(shell git ls-files '*.go' '*.yaml' go.mod go.sum 2>/dev/null)
	@$(GO) build -ldflags '-s -w' -o $@ ./testbed/cmd

testbed: bin/testbed ## run real nodes on an emulated WAN and write a report to bin/reports/testbed, as root; SCENARIO=name runs one scenario
	@bin/testbed run $(SCENARIO) --out $(REPORTS)/testbed

contention: bin/testbed ## the eight contention scenarios on real processes beside the simulator
	@bin/testbed run --group contention --out $(REPORTS)/contention

BENCHED = $$(git grep -l '^func Benchmark' -- '*_test.go' ':!testbed/peers' | xargs dirname | sort -u | sed 's|^|./|')

bench: ## run the Go benchmarks; they print figures and check no target
	@SUBAK_TIER=$${SUBAK_TIER:-full} scripts/check.sh bench $(GO) test -vet=off -tags slow -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) $(BENCHED)

bench-peers: ## compare speed with other limiters and bare servers; about 20 minutes on a quiet machine
	@scripts/bench-peers.sh

bench-gateway: ## compare a gateway's latency and CPU with the program LITELLM; two minutes
	@scripts/bench-gateway.sh "$(LITELLM)"

# sudo often has no Go on its PATH; it then installs what make build left.
install: $(if $(shell command -v $(GO)),build) ## install the binary, manual, completions and systemd unit into PREFIX (/usr/local)
	@scripts/packaging/install.sh $(BIN)

package: ## deb, rpm, tarballs, images, clients, SBOMs and checksums in bin/dist; fewer with PLATFORMS=linux/amd64
	@scripts/package.sh '$(VERSION)'

release: ## test the tag VERSION=vX.Y.Z, then write its packages, chart and notes to bin/release
	@scripts/release.sh '$(VERSION)'

clean: ## remove bin/
	@rm -rf bin && echo "clean: ok"
