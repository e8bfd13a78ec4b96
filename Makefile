# Stellar: see `make help`.
SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

# Named, since git looks for no owner then: root may build what another user has cloned.
GIT     := git --git-dir=.git --work-tree=.
VERSION ?= $(shell $(GIT) describe --tags --always --dirty 2>/dev/null || echo unknown)
COMMIT   = $(shell $(GIT) rev-parse HEAD 2>/dev/null)
LDFLAGS  = -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)

# sudo drops Go from PATH, and there are old ones: packaging/go.sh finds one that will do.
FOUND := $(shell GOTOOLCHAIN='$(GOTOOLCHAIN)' ./packaging/go.sh 2>/dev/null)
GO     = $(or $(FOUND),$(shell GOTOOLCHAIN='$(GOTOOLCHAIN)' ./packaging/go.sh)$(error Go is missing))
export PATH := $(if $(filter /%,$(FOUND)),$(FOUND:%/go=%):)$(PATH)

# hashicorpmetrics: raft's metrics go through a module that is maintained (docs/dependencies.md).
# All use the same flags, so that Go compiles once for them; the user's own stay.
FLAGS := -buildvcs=false -trimpath -tags=hashicorpmetrics
export GOFLAGS := $(if $(FOUND),$(strip $(filter-out $(FLAGS),$(shell cd / && $(FOUND) env GOFLAGS)) $(FLAGS)))
# Only the race detector needs a C compiler.
export CGO_ENABLED := 0
test-pure test-clocked test-kernel test-quiet test-containerd test-faults test-faults-long test-mutations test-mutations-whole: export CGO_ENABLED := 1

# Property tests draw the same cases in each run.
export RAPID_SEED ?= 1

# What root makes in another user's checkout belongs to that user.
GIVE := chown -hR --reference=Makefile

UNIT   = $(GO) list ./... | grep -vE '/(netsetup|routes|integration|events)(/|$$)|internal/(diagnose|rules|nlx|nsx|ping|testx|hold)|stellar/packaging$$'
# Those of UNIT that need much processor time and have no deadlines: they may wait for others.
PURE   := /(ipam|internal/(archtest|failpoint)|raftstore/telemetry)$$
KERNEL := ./netsetup/... ./routes/... ./internal/nlx/... ./internal/nsx/... ./internal/ping/... ./internal/diagnose/... ./internal/rules/...
REAL   := ./events/... ./internal/testx/... ./internal/hold/...
NODES  := ./integration/... ./packaging/...

# How the nodes of the demo and of the fault suite attach containers: bridge, routed; mixed in the suite.
MODE ?=

.PHONY: help
help: ## List every target
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "%-18s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build everything in bin
	@./packaging/go.sh ready >/dev/null
	@echo "building Stellar $(VERSION) in bin (the first time some minutes)"
	@CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...
	@$(GIVE) bin

.PHONY: deb
deb: build ## Make the Debian package in bin, for this machine's architecture
	rm -f bin/stellar_*.deb
	VERSION='$(VERSION)' ./packaging/deb.sh bin bin

.PHONY: reproducible
reproducible: ## Build programs and package twice, in two places, and compare
	$(GO) test -count 1 -v -run '^TestReproducible$$' ./packaging

# Where the Go vulnerability database is: file:///DIR for a copy (docs/systemd.md).
VULNDB ?= https://vuln.go.dev

.PHONY: govulncheck
govulncheck: ## Look for known vulnerabilities in what is called (VULNDB=file:///DIR without a network)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0 -db $(VULNDB) ./...

.PHONY: deps
deps: ## Install what a fresh Debian or Ubuntu lacks (containerd, runc, nftables, iproute2, …)
	./packaging/deps.sh

.PHONY: demo-deps
demo-deps: root
	@./packaging/deps.sh demo

.PHONY: demo
demo: demo-deps build ## Three nodes on real containerd, in network namespaces of their own; MODE=routed: without bridges
	@STELLAR_DEMO_MODE=$(MODE) ./packaging/demo.sh up

.PHONY: demo-down
demo-down: ## Remove everything that `make demo` made
	@./packaging/demo.sh down

# The Debian of test-fresh.
SUITE ?= bookworm

.PHONY: test-fresh
test-fresh: root ## The demo as newcomers run it, on a bare Debian that is gone afterwards; SUITE=trixie: Debian 13
	@./packaging/fresh.sh $(SUITE)

# Each argument of parts.sh runs beside the others.
.PHONY: test
test: deps build ## What every change must pass (needs root); prints how long each part took
	@rm -rf bin/unstable; ./packaging/parts.sh "lint test-pure" "test-kernel test-containerd test-broken" test-nodes; \
	./packaging/parts.sh test-clocked; \
	echo "all in $$((SECONDS / 60)) min $$((SECONDS % 60)) s"; $(UNSTABLE)

.PHONY: test-more
test-more: build test-quiet test-web ## What .ci/run adds: the fault suite, and what takes long and breaks seldom
	@./packaging/parts.sh test-sim test-faults "test-seldom test-fresh"; \
	echo "all in $$((SECONDS / 60)) min $$((SECONDS % 60)) s"; $(UNSTABLE)

UNSTABLE = ! grep -rH . bin/unstable 2>/dev/null || echo "unstable: these failed once and passed alone; mend them"

# A test that fails once among others is run again, alone; what then passes is named as
# unstable, in bin/unstable (CONTRIBUTING.md). Not when many fail, and in vain after what
# no load excuses: internal/testx/safety reads what the first attempts have said.
# $(1): name, $(2): packages, $(3): flags of go test.
# What runs in test-seldom alone.
SELDOM := ^Test(ManyNodes|Scan|FiveNodes|Sandbox|Reproducible|Lintian|Demo|Install|Networkd|NetworkManager|Nerdctl$$|Proxies)
# Whole nodes are tested so many at a time: most of the time they wait.
BEDS = $$((2 * $$(nproc)))

GOTESTSUM := $(GO) run gotest.tools/gotestsum@v1.13.0
AGAIN      = mkdir -p bin/unstable && rm -f bin/unstable/$(1) bin/events-$(1).json && $(GOTESTSUM) --format standard-quiet --jsonfile bin/events-$(1).json --rerun-fails=2 --rerun-fails-max-failures=5 --rerun-fails-run-root-test --rerun-fails-abort-on-data-race --rerun-fails-report=bin/unstable/$(1) --packages='$(2)' -- $(3) && $(GO) run ./internal/testx/safety bin/events-$(1).json

.PHONY: root
root:
	@[ "$$(id -u)" = 0 ] || { echo "this makes network namespaces and starts containerd: run it as root (sudo make $(MAKECMDGOALS))" >&2; exit 1; }

.PHONY: test-unit
test-unit: test-pure test-clocked ## Tests without kernel or containerd, with the race detector

UNITTEST = xargs $(GO) test -race -vet=off -timeout 15m -skip '^Test(Fault|Page)'

.PHONY: test-pure
test-pure: ## The unit tests that only compute
	$(UNIT) | grep -E '$(PURE)' | $(UNITTEST)

.PHONY: test-clocked
test-clocked: ## The other unit tests; they hold elections and have deadlines, so `make test` runs nothing beside them
	$(UNIT) | grep -vE '$(PURE)' | $(UNITTEST)

.PHONY: test-sim
test-sim: ## 10,000 simulated histories of 1,000 steps, without the race detector
	$(GO) test -vet=off -timeout 40m -run '^TestSimulate' ./agent

.PHONY: web-deps
web-deps:
	./packaging/deps.sh web

.PHONY: test-web
test-web: web-deps ## Tests of the web page in headless Chromium; pictures in bin/pictures
	$(call AGAIN,web,./internal/web,-vet=off -timeout 15m -run '^TestPage')

.PHONY: test-kernel
test-kernel: root ## Tests on the real kernel, in namespaces that they make
	$(call AGAIN,kernel,$(KERNEL),-race -vet=off -timeout 15m -p 2 -skip '$(QUIET)|^TestFault')

.PHONY: test-quiet
test-quiet: root ## Those that promise times for thousands of routes, containers and connections, with nothing beside them
	$(call AGAIN,quiet,./routes ./netsetup ./internal/nlx,-race -vet=off -timeout 15m -p 1 -run '$(QUIET)')
	$(call AGAIN,times,./integration,-vet=off -timeout 15m -run '$(TIMES)')

# What test-quiet runs alone.
QUIET := ^Test(FromNothing|Latency|DeleteFlows|ManyEndpoints|ManyRealms)$$
TIMES := ^Test(NetworkTimes|ManyNodesNetworks|RouterNumbers)$$

.PHONY: test-integration
test-integration: build test-containerd test-broken test-nodes ## Tests with real containerd and runc

.PHONY: test-containerd
test-containerd: root ## Tests of single packages with real containerd and runc
	$(call AGAIN,real,$(REAL),-race -vet=off -timeout 15m -p 1 -skip '^TestFault')

.PHONY: test-nodes
test-nodes: root ## Tests of whole nodes, in namespaces that they make
	$(call AGAIN,nodes,$(NODES),-vet=off -timeout 40m -parallel $(BEDS) -skip '$(SELDOM)|$(TIMES)|^Test(Fault|Broken)')

.PHONY: test-broken
test-broken: root ## Each way of testdata/broken to break a cluster is found by `check` or `trace`
	$(call AGAIN,broken,./integration,-vet=off -timeout 30m -run '^TestBroken$$')

.PHONY: test-seldom
test-seldom: root ## Those that take long and break seldom: many nodes, packages, a systemd of their own
	$(call AGAIN,seldom,$(NODES),-vet=off -timeout 40m -p 1 -run '$(SELDOM)' -skip '$(TIMES)')
	STELLAR_TEST_RACE=1 $(GO) test -vet=off -timeout 15m -run '$(RACE)' ./integration

# Whole nodes whose agents have the race detector.
RACE := ^Test(ThreeNodes|Repair|CNICalls|Followers)$$

# Which of Debian's releases the kernels are from: bullseye, bookworm, trixie; none is all.
RELEASE ?=

.PHONY: test-kernels
test-kernels: ## The main job, published ports and networks apart on Debian's kernels 5.10, 6.1 and 6.12, in virtual machines; RELEASE=bookworm: one of them
	./packaging/deps.sh kernels
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/kernels/ ./cmd/stellar ./internal/testx/probe
	CGO_ENABLED=0 $(GO) test -c -o bin/kernels/job ./integration
	CGO_ENABLED=0 $(GO) test -c -o bin/kernels/netsetup.test ./netsetup
	./packaging/kernels.sh $(RELEASE)

.PHONY: test-faults
test-faults: root build ## The fault suite, the tests TestFault… of all packages; prints what they measured (testdata/README.md); MODE=routed or mixed: in that mode
	STELLAR_TEST_MODE=$(MODE) $(GO) run ./internal/testx/faultrun

.PHONY: test-faults-long
test-faults-long: root build ## A part of the suite's long figures, SHARD=1/24: within an hour; the same command goes on
	@[ -n "$(SHARD)" ] || { echo "which part? SHARD=1/24 is the first of twenty-four" >&2; exit 2; }
	STELLAR_TEST_MODE=$(MODE) $(GO) run ./internal/testx/faultrun -shard $(SHARD)

.PHONY: test-mutations
test-mutations: ## Break each promise of testdata/mutations in a copy, and see its test fail (needs root)
	./packaging/mutations.sh

.PHONY: test-mutations-whole
test-mutations-whole: root ## The same with the tests on whole nodes, one at a time: the better part of an hour
	JOBS=1 ./packaging/mutations.sh --whole

.PHONY: lint
lint: ## gofmt, go vet, staticcheck; known vulnerabilities if their database can be reached
	@f=$$(gofmt -l $$(git ls-files '*.go')); [ -z "$$f" ] || { echo "gofmt: $$f" >&2; exit 1; }
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	@if curl -sfo /dev/null -m 10 $(VULNDB)/index/db.json; then $(MAKE) --no-print-directory govulncheck; \
	else echo "lint: $(VULNDB) cannot be reached, known vulnerabilities are not looked for"; fi

.PHONY: bench-deps
bench-deps:
	./packaging/deps.sh bench

# A part of the table: SECTION=Attach, or SECTION='(Attach|Leases)'.
SECTION ?= .*
FIGURES := testdata/bench/last.json

.PHONY: bench
bench: bench-deps root build ## Measure a node, a cluster and its peers; one table (SECTION=Attach: a part)
	@echo "building what is measured …" >&2
	$(GO) test -c -ldflags "-X stellar.io/stellar/integration.builtFrom=$$($(GIT) describe --always --dirty --abbrev=12 '--exclude=*' 2>/dev/null || echo unknown)" -o bin/bench ./integration
	cd integration && STELLAR_BENCH_JSON='$(CURDIR)/bin/bench.json' ../bin/bench -test.run '^$$' -test.bench '^BenchmarkTable$$/^$(SECTION)$$' -test.benchtime 1x -test.timeout 60m
	$(GO) run ./internal/testx/benchfigures compare bin/bench.json $(FIGURES)

.PHONY: bench-keep
bench-keep: ## Keep the last run's figures as those of the documentation
	$(GO) run ./internal/testx/benchfigures keep bin/bench.json $(FIGURES)
	$(GO) test -count 1 -run '^TestDocumentation$$' ./internal/testx/bench -update

.PHONY: generate
generate: ## Make the generated code anew (needs protoc: `make deps`)
	./packaging/generate.sh

.PHONY: generate-docs
generate-docs: ## Make the pages of docs anew that follow from the code
	$(GO) run ./cmd/stellar reference docs
	$(GO) test -count 1 -run '^TestDocumentation$$' ./api/peerapi ./internal/testx/bench -update

.PHONY: docs
docs: ## The documentation as a site in .cache/site, every warning an error
	./packaging/deps.sh docs
	mkdocs build --quiet --strict
