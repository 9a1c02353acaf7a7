# Start with "make cluster". "make help" lists all targets.

GO      ?= go
SOURCE_VERSION := $(shell sed -n 's/^const sourceVersion = "\(.*\)"/\1/p' cmd/cairn/version.go)
# The test for .git keeps an unpacked source archive from using the tags of an enclosing repository.
ifndef VERSION
VERSION := $(shell exec 2>/dev/null; test -e .git && commit=$$(git describe --always --dirty --abbrev=12 --exclude '*') && \
	{ git describe --tags --match 'v[0-9]*' --dirty || echo "$(SOURCE_VERSION)+$$commit"; } || echo "$(SOURCE_VERSION)")
endif
# Recipes read VERSION from the environment, because a tag name can contain shell syntax.
export VERSION

# All checkouts share the linters and test binaries in this directory.
CACHE ?= $(or $(XDG_CACHE_HOME),$(or $(HOME),/root)/.cache)/cairn-ci

# Only the race detector needs a C compiler.
export CGO_ENABLED ?= 0
# Tests and checks share one set of flags, so that each package compiles once. -trimpath lets all
# checkouts share the build cache. The PGO profile and debug information would only add build time,
# as would optimizing the large client libraries that the tests use.
check test test-integration test-binary test-packages test-deployment chart lint lint-go lint-source race soak explore generate: export GOFLAGS := \
	$(GOFLAGS) -trimpath -pgo=off -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w \
	'-gcflags=github.com/redis/...=-dwarf=false -N -l'

.DEFAULT_GOAL := build
.PHONY: help build run cluster check test test-integration test-binary test-packages test-deployment soak lint lint-source lint-go lint-js generate notices packages chart race race-all bench bench-cold bench-scale bench-cache bench-cluster crash torture explore fuzz demo-data clean FORCE

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-18s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: bin/cairn ## build bin/cairn

# The first build prints each package that it compiles, to show progress.
bin/cairn: FORCE
	@test -e $@ || echo "Building $@; the first build needs 6 to 11 CPU minutes"
	@$(GO) build $(if $(wildcard $@),,-v) -buildvcs=false -ldflags "-X main.version=$$VERSION" -o $@ ./cmd/cairn

run: bin/cairn ## run a single node on 127.0.0.1:6379, with data in ./data/node
	@mkdir -p data/node
	@exec bin/cairn server --bind 127.0.0.1 --port 6379 --dir ./data/node

cluster: bin/cairn ## run 3 primaries and 3 replicas on 127.0.0.1:7000-7005 until Ctrl-C, with data in ./data/cluster
	@exec bin/cairn cluster up

demo-data: bin/cairn ## load about 60,000 real records into the running cluster or node
	@bin/cairn load --demo auto

# A test that may have failed because of timing runs once more, unless RETRIES is 0. The failed and
# flaky tests are also appended to the file TEST_REPORT, if it is set.
RETRIES ?= 1
TESTRUN = $(GO) run ./tools/testrun -go '$(GO)' -retries '$(RETRIES)' -report '$(TEST_REPORT)' -guarantees docs/reference/guarantees.md

# Cached results would not reflect the other programs that tests run. The checks run go vet.
TEST_FLAGS = -count=1 -vet=off -timeout=20m

# With -e, a broken package is listed and fails its test, instead of emptying the list.
LIST = $(GO) list -e -buildvcs=false
# $(call tested,PATTERNS) lists the matching packages that have tests.
tested = $(shell $(LIST) -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(1) | sed 's,^github.com/cairndb/cairn,.,')
# These packages take longest or mostly wait for nodes, so they start first and overlap with the rest.
SLOW_PACKAGES = ./tools/smoke ./tools/e2e ./cmd/cairn ./cmd/cairn/internal/node/sim ./server ./tools/doctest \
	./tools/difftest ./replication ./engine
TEST_PACKAGES = $(SLOW_PACKAGES) $(filter-out $(SLOW_PACKAGES) ./tools/archtest ./tools/installtest ./tools/torture,$(call tested,./...))
# The packages whose tests start no processes.
FAST_PACKAGES = $(filter-out %/archtest,$(shell $(LIST) -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.TestImports}} {{.XTestImports}}{{end}}' ./... | sed -n '/tools\/testnode/!s/ .*//p'))
TEST_JOBS = $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))

check: lint-source ## check formatting, go vet, the architecture and generated files, and run the fast tests
	$(GO) vet -tags soak,deployment ./...
	@$(TESTRUN) -- -short -vet=off $(FAST_PACKAGES)

# One list divides ALL_TESTS between the two targets, so each test runs in exactly one of them. The
# torture test runs alone, because it checks how soon a cluster recovers.
ALL_TESTS = -binaries '$(CACHE)/tests' -alone ./tools/torture -- $(TEST_FLAGS) -p=$(TEST_JOBS) $(TEST_PACKAGES)
test: test-binary ## run the quick tests, which need only Go (RETRIES=0 turns retries off)
	@CAIRN_GO_ONLY=1 $(TESTRUN) -except tools/testrun/integration.txt $(ALL_TESTS)

test-integration: test-binary ## run the other tests; those that need a missing program are skipped
	@$(TESTRUN) -only tools/testrun/integration.txt $(ALL_TESTS)

# Without CAIRN_BINARY, each package would check that the binary is up to date.
test test-integration test-packages race soak: export CAIRN_BINARY ?= $(CURDIR)/bin/test/cairn
test-binary:
	@echo "Building bin/test/cairn; with an empty build cache, this needs 3 to 6 CPU minutes"
	@$(GO) build -o bin/test/cairn ./cmd/cairn

test-packages: test-binary ## test the release artifacts and their installation (needs root and dpkg)
	@status=0; \
	$(TESTRUN) -C tools/packages -- $(TEST_FLAGS) ./... || status=1; \
	$(TESTRUN) -- $(TEST_FLAGS) ./tools/installtest || status=1; \
	exit $$status

chart: ## test the Helm chart (needs helm)
	@$(TESTRUN) -C tools/helm -- $(TEST_FLAGS) ./...

# DEPLOYMENT passes flags to "go test", such as "-run=Scale -parallel=1".
test-deployment: ## run the chart, image and Debian package with Kubernetes, systemd, MinIO and Prometheus (needs root)
	$(GO) test $(TEST_FLAGS) -timeout=3h -tags=deployment -p=1 -v $(DEPLOYMENT) ./tools/deployment/...

# Only two packages run at a time, because some of these tests have time bounds. The memory test of
# ./tools/e2e takes about as long as all other packages.
SOAK_PACKAGES ?=
soak: RETRIES = 0
soak: test-binary ## run all tests at full size with a new seed, and the long and load-sensitive tests
	@export CAIRN_SEED=$${CAIRN_SEED:-$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}; echo "CAIRN_SEED=$$CAIRN_SEED"; \
	$(TESTRUN) $(if $(SOAK_PACKAGES),,-alone ./tools/torture) -- $(TEST_FLAGS) -timeout=3h -tags=soak -p=2 \
		$(or $(SOAK_PACKAGES),$(TEST_PACKAGES) ./tools/archtest ./tools/installtest)

# The linters are pinned, and installed into CACHE on first use.
GOLANGCI_VERSION = 2.16.0
GOLANGCI_DIR = $(CACHE)/golangci-lint-$(GOLANGCI_VERSION)
ACTIONLINT_VERSION = 1.7.12
ACTIONLINT_DIR = $(CACHE)/actionlint-$(ACTIONLINT_VERSION)
GOVULNCHECK_VERSION = 1.11.0
ESLINT_DIR := $(CACHE)/eslint-$(firstword $(shell cksum < tools/lint/package-lock.json))
# $(call escape,PATH) makes a single target of a path that contains spaces.
escape = $(subst $() ,\ ,$(1))
MODULES = . $(dir $(wildcard tools/*/go.mod))

lint: lint-go lint-js lint-actions ## run lint-go, lint-js and lint-actions

# Cached findings name files by absolute path, so checkouts cannot share a cache: golangci-lint
# would look for the nolint directives in the other checkout. LINT_DIR can name a copy of this one.
LINT_DIR = $(CURDIR)
lint-go: export GOLANGCI_LINT_CACHE = $(LINT_DIR)/bin/.lint-cache
lint-go: lint-source $(call escape,$(GOLANGCI_DIR))/bin/golangci-lint ## run gofmt, the architecture checks and golangci-lint
	@status=0; for m in $(MODULES); do echo "golangci-lint $$m"; (cd '$(LINT_DIR)'/$$m && '$(GOLANGCI_DIR)'/bin/golangci-lint run ./...) || status=1; done; exit $$status

lint-source:
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "gofmt needed: $$unformatted"; exit 1; }
	@$(TESTRUN) -- $(TEST_FLAGS) ./tools/archtest

lint-js: $(call escape,$(ESLINT_DIR))/node_modules/.bin/eslint ## run ESLint on the console and the Node.js tests (needs Node.js 26)
	NODE_PATH='$(ESLINT_DIR)/node_modules' '$<' --config tools/lint/eslint.config.cjs --max-warnings 0 cmd tools

.PHONY: lint-actions vulncheck
# The optional checkers are off, so that the result does not depend on which ones are installed.
lint-actions: $(call escape,$(ACTIONLINT_DIR))/bin/actionlint ## run actionlint on the GitHub Actions workflows
	'$<' -shellcheck= -pyflakes= .github/workflows/*.yml

vulncheck: ## check the program and the library against the Go vulnerability database (needs network access)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v$(GOVULNCHECK_VERSION) ./cmd/cairn ./engine/...

$(call escape,$(ACTIONLINT_DIR))/bin/actionlint:
ifneq ($(shell command -v micromamba),)
	micromamba create -y -q -p '$(ACTIONLINT_DIR)' -c conda-forge actionlint=$(ACTIONLINT_VERSION)
else
	GOBIN='$(ACTIONLINT_DIR)/bin' $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)
endif

# golangci-lint can check only the Go release that built it, and older ones.
$(call escape,$(GOLANGCI_DIR))/bin/golangci-lint:
	GOBIN='$(GOLANGCI_DIR)/bin' $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)

$(call escape,$(ESLINT_DIR))/node_modules/.bin/eslint:
	@command -v npm >/dev/null || { echo 'ESLint needs Node.js and npm. Install them, or run only "make lint-go".'; exit 1; }
	mkdir -p '$(ESLINT_DIR)'
	cp tools/lint/package.json tools/lint/package-lock.json '$(ESLINT_DIR)'
	cd '$(ESLINT_DIR)' && npm ci --no-audit --no-fund --loglevel error

generate: notices ## regenerate the reference pages and THIRD-PARTY-NOTICES.txt
	$(GO) run ./tools/gendocs

notices: ## regenerate THIRD-PARTY-NOTICES.txt after changing dependencies
	$(GO) run ./tools/licenses

# PACKAGES passes extra flags, such as "-platforms linux/amd64".
packages: ## build the Linux and macOS release artifacts and checksums in dist (set VERSION=v1.2.3)
	cd tools/packages && $(GO) run . -version "$$VERSION" -out ../../dist $(PACKAGES)

.PHONY: publish ci
publish: ## upload dist as a draft GitHub release, and push the image to IMAGE if it is set (needs gh and skopeo)
	@test "$$VERSION" = '$(SOURCE_VERSION)' || { echo "VERSION is $$VERSION, but cmd/cairn/version.go has $(SOURCE_VERSION)"; exit 1; }
	tools/packages/publish.sh

ci: ## install the programs that the tests use, and run the gate or the given TARGETS (needs root and micromamba)
	.ci/run $(TARGETS)

# Nodes that tests start as separate processes are built without the race detector, except for
# RACE_PROGRAM_TESTS. By default the detector pauses for a second at exit, in every package.
race: export GORACE = atexit_sleep_ms=0
race: test-binary ## run the race detector on the concurrent packages and the program (needs a C compiler)
	@export CGO_ENABLED=1; status=0; \
	$(RACE_RUN) $(RACE_PACKAGES) || status=1; \
	$(GO) build $(RACE_FLAGS) -o '$(RACE_BINARY)' ./cmd/cairn && CAIRN_BINARY='$(RACE_BINARY)' GORACE='$(GORACE) halt_on_error=1' \
		$(RACE_RUN) '-run=^Test($(RACE_PROGRAM_TESTS)|$(RACE_SIMULATIONS)|CutIsExact|OptimisticLocking)$$' \
		./cmd/cairn/internal/node/sim ./cmd/cairn ./server/handlers || status=1; \
	exit $$status
# The tag selects the Go implementation of zstd, which releases use too.
RACE_FLAGS = -race -tags=pebblegozstd
RACE_RUN = $(TESTRUN) -binaries '$(CACHE)/race-tests' $(RACE_SELECTION) -- $(TEST_FLAGS) $(RACE_FLAGS) -short -p=3
RACE_SELECTION = -except tools/testrun/race-all.txt
# The tests of ./cmd/cairn drive separate processes, so they need a binary with the detector. These
# cover the goroutines of package main, and a node's startup and shutdown.
RACE_BINARY = $(CURDIR)/bin/test/cairn-race
RACE_PROGRAM_TESTS = Confirm|Signals|ShutdownCommand|Load|LoadScan|Follow|OfflineLoadOfSnapshot
RACE_SIMULATIONS = InSyncFailover|ManualFailover|BackToBackMigrations|AskWaitsForTheDeletion|FullSync|SearchDefinitions
# The packages whose tests share state between goroutines. The tests of ./server and ./engine use
# the others concurrently. The slowest come first, so that they overlap with the rest.
RACE_PACKAGES = ./server ./engine ./replication ./cluster ./tools/bubble \
	$(addprefix ./cmd/cairn/,compare internal/console internal/transfer/keytool internal/transfer/load internal/transfer/load/bulk internal/proxy) \
	$(addprefix ./replication/,backup backup/bucket) \
	$(addprefix ./cluster/,epoch gossip migrate internal/role internal/shared internal/topology) \
	$(addprefix ./engine/,log search search/ann search/index search/segment internal/diskio internal/tables wake) \
	$(addprefix ./server/,command config node wire) \
	$(addprefix ./server/internal/,budget clients heal keymigrate pubsub pubsub/relay purge searchnet)

# The simulations take longest.
race-all: TEST_FLAGS += -timeout=3h
race-all: RACE_SELECTION =
race-all: RACE_PACKAGES = $(filter-out ./cmd/cairn,$(call tested,./cmd/... ./server/... ./engine/... ./replication/... ./cluster/... ./internal/... ./tools/bubble))
race-all: race ## run the race detector on all packages of the product

# CRASH passes extra flags to the crash runner, such as "-cold" or "-kills 50".
crash: ## run the long crash tests, with at least 10,000 crash points
	CAIRN_CRASH_POINTS=10000 $(GO) test -tags soak -count=1 -timeout 2h -run Crash -v ./engine/...
	$(GO) run ./tools/crash -kills 300 $(CRASH)

# TORTURE passes extra flags, such as "-cold", "-proxy", "-seed 7" or "-acks 0", to the first campaign. The second one has
# default settings. TORTURE_TIME is the duration of each.
TORTURE_TIME ?= 30m
torture: ## inject faults into a real cluster and check its guarantees (partitions and full disks need root)
	$(GO) run ./tools/torture -duration $(TORTURE_TIME) $(TORTURE)
	$(GO) run ./tools/torture -duration $(TORTURE_TIME) -mode durability

# ENDURANCE passes flags, such as "-speed 0.5". In their own mount namespace, the volumes do not
# outlive a run that is killed.
ENDURANCE_TIME ?= 75m
.PHONY: endurance
endurance: ## check that resource usage levels off during ENDURANCE_TIME (needs root, a memory cgroup and 20 GB of disk)
	$(GO) build -buildvcs=false -o bin/endurance ./bench/endurance
	exec unshare --mount bin/endurance -duration $(ENDURANCE_TIME) $(ENDURANCE)

# BENCH passes flags, such as "-mode fullsync -records 1000000", and runs only that benchmark.
# DOCUMENT_RIVALS lists the servers that have JSON, Bloom filters or arrays: Kvrocks and Redis 8.8.
comma := ,
DOCUMENT_RIVALS ?= $(subst $() ,$(comma),$(strip $(shell command -v kvrocks) $(REDIS8)))
bench: bin/cairn ## benchmark all data types and search (needs redis-server, redis-benchmark, a memory cgroup and 32 GB of disk)
ifeq ($(BENCH),)
	$(GO) run ./bench/compare
	$(GO) run ./bench/compare -mode collections
	$(GO) run ./bench/compare -mode import -rounds 3
	$(GO) run ./bench/compare -mode documents -against '$(DOCUMENT_RIVALS)'
	$(GO) run ./bench/compare -mode search -against '$(REDIS8)'
else
	$(GO) run ./bench/compare $(BENCH)
endif

# REPORT passes flags, such as "-restart" or "-dir PATH".
.PHONY: bench-report
bench-report: ## measure the release build beside its peers, and write the published tables and chart (50 minutes; see bench/README.md)
	$(GO) run ./bench/compare report $(REPORT)

bench-cold: ## benchmark data larger than memory against kvrocks and fio (needs both in PATH, and a memory cgroup)
	$(GO) run ./bench/compare -mode cold -rounds 3 $(BENCH)

bench-scale: ## benchmark 20 and 200 million keys in 1 GiB (needs a memory cgroup, 40 GB of disk and three hours)
	$(GO) run ./bench/compare -mode scale $(BENCH)

bench-cache: ## benchmark eviction: hit rate, disk usage and write throughput (needs redis-server, 15 GB of disk and two hours)
	$(GO) run ./bench/compare -mode cache $(BENCH)

bench-cluster: bin/cairn ## benchmark replication, full and partial syncs, slot migration and failover (needs 13 GB of disk)
	$(GO) run ./bench/compare -mode replica
	$(GO) run ./bench/compare -mode fullsync
	$(GO) run ./bench/compare -mode catchup
	$(GO) run ./bench/compare -mode migrate
	$(GO) run ./tools/torture -mode failover

EXPLORE_SECONDS ?= 3600
explore: ## run the randomized tests with new seeds for EXPLORE_SECONDS ("make test" uses fixed seeds)
	GO=$(GO) tools/seeds/explore.sh $(EXPLORE_SECONDS)

# FUZZTIME is the duration per fuzz target.
FUZZTIME ?= 10s
fuzz: ## run each fuzz target for FUZZTIME
	@for f in $$(grep -rl --include='*_test.go' '^func Fuzz' .); do \
	  for t in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9]*\).*/\1/p' $$f); do \
	    echo "== $$(dirname $$f) $$t"; \
	    $(GO) test -run '^$$' -fuzz "^$$t\$$" -fuzztime $(FUZZTIME) $$(dirname $$f) || exit 1; \
	  done; \
	done

clean: ## remove bin and dist (keeps data)
	rm -rf bin dist

FORCE:
