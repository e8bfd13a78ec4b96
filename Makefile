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

# docs/internals/dependencies.md explains the tag, and tiers.BuildTags repeats it for the tests' own builds.
# All use the same flags, so that Go compiles once for them; the user's own stay.
FLAGS := -buildvcs=false -trimpath -tags=grpcnotrace
export GOFLAGS := $(if $(FOUND),$(strip $(filter-out $(FLAGS),$(shell cd / && $(FOUND) env GOFLAGS)) $(FLAGS)))
# The tag `release` adds the tests of all tiers (CONTRIBUTING.md).
ALL_TIERS := -tags=grpcnotrace,release
# The tag `faults` adds the tagged tests that CI runs.
CI_TIERS := -tags=grpcnotrace,faults
# Only the race detector needs a C compiler.
export CGO_ENABLED := 0
test-mutations test-mutations-whole: export CGO_ENABLED := 1

# Property tests draw the same cases in each run.
export RAPID_SEED ?= 1

# What root makes in another user's checkout belongs to that user.
GIVE := chown -hR --reference=Makefile
GIVE_CACHE := [ -O Makefile ] || [ ! -d .cache ] || $(GIVE) .cache

# How the nodes of the demo and of the fault suite attach containers: bridge, routed; mixed in the suite.
MODE ?=

# The targets that `make help` shows first.
DAILY := build|test|lint|demo

.PHONY: help
help: ## List every target
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {line = sprintf("  %-21s %s\n", $$1, $$2); if ($$1 ~ /^($(DAILY))$$/) daily = daily line; else other = other line} \
		END {printf "Daily work:\n%s\nCI, releases and the rest:\n%s", daily, other}' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build everything in bin
	@./packaging/go.sh ready >/dev/null
	@echo "building Stellar $(VERSION) in bin (the first time some minutes)"
	@CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/...
	@$(GIVE) bin

.PHONY: deb
deb: build ## Make the Debian package in bin, for this machine's architecture
	rm -f bin/stellar_*.deb
	VERSION='$(VERSION)' ./packaging/pack.sh bin bin deb

# The architectures of `make dist`, as GOARCH.
ARCHS ?= amd64 arm64
# Where the files of dist will be served. dist/install.sh downloads from there.
DOWNLOAD_URL ?=

.PHONY: dist
dist: build ## Make .deb, .rpm and .tar.gz for amd64 and arm64 in dist, with checksums and install.sh; ARCHS=arm64: for one
	@rm -rf dist
	@for arch in $(ARCHS); do \
		echo "building the packages for $$arch"; \
		GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-$$arch/ ./cmd/...; \
		VERSION='$(VERSION)' ARCH=$$arch STELLAR=bin/stellar ./packaging/pack.sh bin/linux-$$arch dist deb rpm tar; \
	done
	@./packaging/assets.sh dist '$(DOWNLOAD_URL)'
	@$(GIVE) bin dist

# A tag with a hyphen is a pre-release, which GitHub does not serve as the latest release.
.PHONY: release
release: ## Publish the files of `make dist` as GitHub's release of the tag VERSION (needs gh)
	@[ -n '$(DOWNLOAD_URL)' ] && grep -qsxF "stamped_url='$(DOWNLOAD_URL:%/=%)'" dist/install.sh || \
		{ echo "release: run make dist and make release with the same DOWNLOAD_URL (CONTRIBUTING.md)" >&2; exit 1; }
	gh release create '$(VERSION)' dist/* --verify-tag --title 'Stellar $(VERSION)' $(if $(findstring -,$(VERSION)),--prerelease) \
		--notes 'To install or upgrade: `curl -fsSL $(DOWNLOAD_URL:%/=%)/install.sh | sudo sh`. CHANGELOG.md lists the changes.'

.PHONY: install
install: build ## Install the package's files without a package, and start the agent; DESTDIR=DIR: only copy them there
	@root=$$(mktemp -d); trap 'rm -rf "$$root"' EXIT; \
	VERSION='$(VERSION)' ./packaging/stage.sh bin "$$root"; DESTDIR='$(DESTDIR)' sh "$$root/usr/lib/stellar/setup" install

.PHONY: uninstall
uninstall: ## Stop the agent and remove what `make install` installed; PURGE=1: also networks, data and configuration
	@DESTDIR='$(DESTDIR)' ./packaging/setup uninstall $(if $(filter-out 0,$(PURGE)),--purge)

.PHONY: reproducible
reproducible: ## Build programs and package twice, in two places, and compare
	$(GO) test $(ALL_TIERS) -count 1 -v -run '^TestReproducible$$' ./packaging

# Where the Go vulnerability database is: file:///DIR for a copy.
VULNDB ?= https://vuln.go.dev

.PHONY: govulncheck
govulncheck: ## Look for known vulnerabilities in what is called (VULNDB=file:///DIR without a network)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db $(VULNDB) ./...

.PHONY: deps
deps: ## Install what any test needs on Debian or Ubuntu; each test target installs its own part
	./packaging/deps.sh

.PHONY: demo-deps
demo-deps: root
	@./packaging/deps.sh demo

.PHONY: demo
demo: demo-deps build ## Three nodes on real containerd, in network namespaces of their own; MODE=routed: without bridges
	@STELLAR_DEMO_MODE=$(MODE) ./packaging/demo.sh up

.PHONY: demo-shell
demo-shell: ## Open a shell on the demo's first node; `on b COMMAND` there runs a command on another node or in a container
	@./packaging/demo.sh on a

.PHONY: demo-down
demo-down: ## Remove everything that `make demo` made
	@./packaging/demo.sh down

# The releases of Debian on which test-fresh runs.
SUITE ?= bookworm trixie

.PHONY: test-fresh
test-fresh: root ## Nightly: `make demo` and `make test` as newcomers run them, on a bare Debian 12 and 13 that are gone afterwards; SUITE=trixie: only on Debian 13
	@./packaging/deps.sh fresh
	@status=0; for suite in $(SUITE); do ./packaging/fresh.sh $$suite || status=$$?; done; exit $$status

.PHONY: root
root:
	@[ "$$(id -u)" = 0 ] || { echo "this makes network namespaces and starts containerd: run it as root (sudo make $(MAKECMDGOALS))" >&2; exit 1; }

# internal/testx/testplan selects tests, and appends them to the command after its `--`.
TESTPLAN = $(GO) run ./internal/testx/testplan
# Outside CI, `make test` skips the packages that no change since their last pass can reach. ALL=1 skips none.
SELECTION = $(if $(CI)$(filter-out 0,$(ALL)),all,changed)
# netsetup takes longest, so it starts first.
PACKAGES = ./netsetup $$($(GO) list ./... | grep -v '/integration$$')
TEST_PACKAGES = ./packaging/gotest.sh pkgname -p 3 -parallel $$((4 * $$(nproc)))

# The whole-node tests of `make test`, as a pattern.
FEATURES = ^($(shell awk '/^Test/ {print $$1}' integration/testdata/features.txt | paste -sd'|'))$$

.PHONY: test-deps
test-deps: root
	@./packaging/deps.sh $(if $(CI),ci,test)

.PHONY: ci-deps
ci-deps: root
	@./packaging/deps.sh ci

# What a target does not install, its tests must not use, even where it happens to be present.
test-packages test-nodes: export STELLAR_TEST_PACKAGED_ONLY := 1
test-packages test-nodes test-rest test-faults: export STELLAR_TEST_NO_CONTAINERD_2 := 1

.PHONY: test-packages
test-packages: root ## One half of `make test`: each package's own tests
	@$(TESTPLAN) $(SELECTION) $(PACKAGES) -- $(TEST_PACKAGES) $(if $(CI),-count 1)

.PHONY: test-nodes
test-nodes: root ## The other half: whole nodes on the distribution's containerd, in namespaces that they make
	@$(TESTPLAN) $(SELECTION) ./integration -- ./packaging/gotest.sh testname -count 1 -run '$(FEATURES)'

# Whole nodes mostly wait, and the packages' tests use the processors meanwhile.
.PHONY: test
test: test-deps ## What every change must pass: each package that a change reaches, and the whole-node tests of the main features (needs root); ALL=1: every package
	@echo "make test: this takes some minutes, and the first run also compiles"
	@status=0; $(MAKE) --no-print-directory --keep-going --jobs 2 test-packages test-nodes || status=$$?; $(GIVE_CACHE); \
	$(TESTPLAN) skipped; \
	echo "make test: $$([ $$status = 0 ] && echo passed || echo FAILED) in $$((SECONDS / 60)) min $$((SECONDS % 60)) s"; exit $$status

.PHONY: test-rest
test-rest: ci-deps ## What CI adds first: all other whole-node tests without a build tag, with nerdctl and Docker 28
	@./packaging/gotest.sh testname -count 1 -parallel $$((3 * $$(nproc))) -skip '$(FEATURES)' ./integration

.PHONY: test-faults
test-faults: ci-deps ## What CI adds then: the reachability matrix, three random clusters, an upgrade, the firewall recipes and the fast fault tests (testdata/README.md); MODE=routed or mixed: in that mode
	@STELLAR_TEST_MODE=$(MODE) $(GO) run ./internal/testx/tierrun -tier faults

# .github/workflows/nightly.yml runs these targets as parallel jobs.
NIGHTLY := test-race-packages test-race test-containerds test-long test-fresh test-mutations

.PHONY: test-nightly
test-nightly: root ## What CI leaves out, except virtual machines: the race detector, containerd 2, the tag release, a fresh Debian, mutations; takes hours
	@$(MAKE) --no-print-directory --keep-going --jobs 1 $(NIGHTLY)

.PHONY: test-release
test-release: root ## All tests that CI leaves out: `make test-nightly` and `make test-kernels`
	@$(MAKE) --no-print-directory --keep-going --jobs 1 test-nightly test-kernels

# What the tests build themselves shares the build cache of the programs, which have no cgo.
.PHONY: test-race-packages
test-race-packages: root deps ## Nightly: the packages' tests of CI with the race detector, on both containerds
	@CGO_ENABLED=1 $(TEST_PACKAGES) $(CI_TIERS) -count 1 -race -exec 'env CGO_ENABLED=0' $(PACKAGES)

.PHONY: test-race
test-race: root deps ## Nightly: the whole nodes of `make test` and `make test-rest`, with the race detector in their agents
	@STELLAR_TEST_RACE=1 ./packaging/gotest.sh testname -count 1 -timeout 3h -parallel $$(nproc) ./integration

.PHONY: test-containerds
test-containerds: root deps ## Nightly: the whole-node tests of CI with containerd 2
	@./packaging/gotest.sh testname $(CI_TIERS) -count 1 -timeout 3h ./integration

.PHONY: test-long
test-long: root deps build ## Nightly: the tests with the tag release, such as the slower fault tests, the guides and the packages; SHARD=1/6: a part of them
	@STELLAR_TEST_MODE=$(MODE) $(GO) run ./internal/testx/tierrun -race -at-once $$(nproc) -tier release $(SHARD:%=-shard %)

# Which of Debian's releases the kernels are from: bullseye, bookworm, trixie; none is all.
RELEASE ?=

.PHONY: test-kernels
test-kernels: ## The main job, published ports, networks apart and tunnels on Debian's kernels 5.10, 6.1 and 6.12, and on arm64, in virtual machines; RELEASE=bookworm: one of them
	./packaging/deps.sh kernels
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/kernels/ ./cmd/stellar ./internal/testx/probe
	CGO_ENABLED=0 $(GO) test $(ALL_TIERS),kernels -c -o bin/kernels/job ./integration
	CGO_ENABLED=0 $(GO) test $(ALL_TIERS) -c -o bin/kernels/netsetup.test ./netsetup
	CGO_ENABLED=0 $(GO) test $(ALL_TIERS) -c -o bin/kernels/noderules.test ./internal/linux/noderules
	CGO_ENABLED=0 $(GO) test $(ALL_TIERS),kernels -c -o bin/kernels/tunnel.test ./routes/tunnel
ifneq ($(filter arm64,$(or $(JOBS),arm64)),)
	rm -f bin/kernels/arm64/*.deb
	GOARCH=arm64 $(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-arm64/ ./cmd/...
	VERSION='$(VERSION)' ARCH=arm64 STELLAR=bin/kernels/stellar ./packaging/pack.sh bin/linux-arm64 bin/kernels/arm64 deb
	GOARCH=arm64 $(GO) build -o bin/kernels/arm64/ ./internal/testx/probe
	GOARCH=arm64 $(GO) test $(ALL_TIERS),kernels -c -o bin/kernels/arm64/job ./integration
	GOARCH=arm64 $(GO) test $(ALL_TIERS) -c -o bin/kernels/arm64/netsetup.test ./netsetup
endif
	./packaging/kernels.sh $(RELEASE)

.PHONY: test-faults-long
test-faults-long: root deps ## A part of the suite's long figures, SHARD=1/24: within an hour; the same command goes on
	@[ -n "$(SHARD)" ] || { echo "which part? SHARD=1/24 is the first of twenty-four" >&2; exit 2; }
	STELLAR_TEST_MODE=$(MODE) $(GO) run ./internal/testx/tierrun -race -shard $(SHARD)

.PHONY: test-mutations
test-mutations: root deps ## Nightly: break each promise of testdata/mutations in a copy, and see its test fail
	./packaging/mutations.sh

.PHONY: test-mutations-whole
test-mutations-whole: root deps ## The same with the tests on whole nodes, one at a time: the better part of an hour
	JOBS=1 ./packaging/mutations.sh --whole

.PHONY: lint-deps
lint-deps:
	@./packaging/deps.sh lint
	@trap '$(GIVE_CACHE)' EXIT; ./packaging/lint.sh tools

.PHONY: lint
lint: lint-deps ## Formatting, linters, go.mod; known vulnerabilities if their database can be reached
	@trap '$(GIVE_CACHE)' EXIT; ./packaging/lint.sh
	@if curl -sfo /dev/null -m 10 $(VULNDB)/index/db.json; then $(MAKE) --no-print-directory govulncheck; \
	else echo "lint: $(VULNDB) cannot be reached, known vulnerabilities are not looked for"; fi

.PHONY: bench-deps
bench-deps:
	./packaging/deps.sh bench

# A part of the table: SECTION=Attach, or SECTION='(Attach|Leases)'.
SECTION ?= .*
FIGURES := testdata/bench/last.json

.PHONY: bench
bench: ## Measure, report the goals, and fail for a missed floor; SECTION=Attach: that part of the table alone
	@$(MAKE) --no-print-directory --keep-going --jobs 1 bench-table $(if $(filter file,$(origin SECTION)),bench-targets)

.PHONY: bench-targets
bench-targets: root bench-deps ## One half of `make bench`: the BenchmarkTarget… of all packages
	@log=$$(mktemp); trap 'rm -f "$$log"' EXIT; \
	$(GO) test $(ALL_TIERS) -vet=off -v -p 1 -timeout 60m -run '^$$' -bench '^BenchmarkTarget' -benchtime 1x \
		$$(grep -rl --include='*_test.go' --exclude-dir=.cache '^func BenchmarkTarget' . | xargs dirname | sort -u) | tee "$$log"; \
	if grep -e '--- SKIP: ' "$$log" >&2; then echo "bench: these targets were skipped; the reasons are above" >&2; exit 1; fi

.PHONY: bench-table
bench-table: root bench-deps build ## The other half: a node, a cluster and its peers, in one table
	@echo "building what is measured …" >&2
	$(GO) test $(ALL_TIERS) -c -ldflags "-X stellar.io/stellar/integration.builtFrom=$$($(GIT) describe --always --dirty --abbrev=12 '--exclude=*' 2>/dev/null || echo unknown)" -o bin/bench ./integration
	cd integration && STELLAR_BENCH_JSON='$(CURDIR)/bin/bench.json' ../bin/bench -test.run '^$$' -test.bench '^BenchmarkTable$$/^$(SECTION)$$' -test.benchtime 1x -test.timeout 2h
	$(GO) run ./internal/testx/benchfigures compare bin/bench.json $(FIGURES)

.PHONY: bench-keep
bench-keep: ## Keep the last run's figures as those of the documentation
	$(GO) run ./internal/testx/benchfigures keep bin/bench.json $(FIGURES)
	$(GO) test -count 1 -run '^TestDocumentation$$' ./internal/testx/bench -update

.PHONY: generate
generate: ## Make the generated code anew (needs protoc and clang: `make deps`)
	./packaging/generate.sh

.PHONY: generate-docs
generate-docs: ## Make the pages of docs anew that follow from the code
	$(GO) run ./cmd/stellar reference docs
	$(GO) test -count 1 -run '^TestDocumentation$$' ./api/peerapi ./internal/testx/bench -update

.PHONY: docs
docs: ## The documentation as a site in .cache/site, every warning an error
	./packaging/deps.sh docs
	mkdocs build --quiet --strict
