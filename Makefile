# Stellar: see `make help`.
SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

# Named, since git looks for no owner then: root may build what another user has cloned.
GIT     := git --git-dir=.git --work-tree=.
# The file VERSION has the release's number. The commit tells two builds apart: v0.2.0+1a2b3c4d.
NUMBER  := v$(file <VERSION)
VERSION ?= $(NUMBER)$(addprefix +,$(shell $(GIT) describe --always --dirty --abbrev=8 '--exclude=*' 2>/dev/null))
COMMIT   = $(shell $(GIT) rev-parse HEAD 2>/dev/null)
LDFLAGS  = -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)

# sudo drops Go from PATH, and there are old ones: packaging/go.sh finds one that will do.
FOUND := $(shell GOTOOLCHAIN='$(GOTOOLCHAIN)' ./packaging/go.sh 2>/dev/null)
GO     = $(or $(FOUND),$(shell GOTOOLCHAIN='$(GOTOOLCHAIN)' ./packaging/go.sh)$(error Go is missing))
export PATH := $(if $(filter /%,$(FOUND)),$(FOUND:%/go=%):)$(PATH)

# docs/internals/dependencies.md explains the tag, and testx.BuildTags repeats it for the tests' own builds.
# All use the same flags, so that Go compiles once for them; the user's own stay.
FLAGS := -buildvcs=false -trimpath -tags=grpcnotrace
export GOFLAGS := $(if $(FOUND),$(strip $(filter-out $(FLAGS),$(shell cd / && $(FOUND) env GOFLAGS)) $(FLAGS)))
# The tag `release` adds all tagged tests, except those of the virtual machines (CONTRIBUTING.md).
RELEASE_TAGS := -tags=grpcnotrace,release
# Only the race detector needs a C compiler.
export CGO_ENABLED := 0

# Property tests draw the same cases in each run.
export RAPID_SEED ?= 1

# What root makes in another user's checkout belongs to that user.
GIVE := chown -hR --reference=Makefile
GIVE_CACHE := [ -O Makefile ] || [ ! -d .cache ] || $(GIVE) .cache

# How the nodes of the demo attach containers: bridge or routed.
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
	@[ -n '$(filter $(NUMBER) $(NUMBER)-%,$(VERSION))' ] || { echo "release: the tag must be $(NUMBER), as in the file VERSION, not $(VERSION)" >&2; exit 1; }
	@[ -n '$(DOWNLOAD_URL)' ] && grep -qsxF "stamped_url='$(DOWNLOAD_URL:%/=%)'" dist/install.sh || \
		{ echo "release: run make dist and make release with the same DOWNLOAD_URL (docs/internals/releasing.md)" >&2; exit 1; }
	gh release create '$(VERSION)' dist/* --verify-tag --title 'Stellar $(VERSION)' $(if $(findstring -,$(VERSION)),--prerelease) \
		--notes 'To install or upgrade: `curl -fsSL $(DOWNLOAD_URL:%/=%)/install.sh | sudo sh`. CHANGELOG.md lists the changes.'

.PHONY: install
install: build ## Install the package's files without a package, and start the agent; DESTDIR=DIR: only copy them there
	@root=$$(mktemp -d); trap 'rm -rf "$$root"' EXIT; \
	VERSION='$(VERSION)' ./packaging/stage.sh bin "$$root"; DESTDIR='$(DESTDIR)' sh "$$root/usr/lib/stellar/setup" install

.PHONY: uninstall
uninstall: ## Stop the agent and remove what `make install` installed; PURGE=1: also networks, data and configuration
	@DESTDIR='$(DESTDIR)' ./packaging/setup uninstall $(if $(filter-out 0,$(PURGE)),--purge)

# Each of these tests compiles everything anew, so `make test-release` leaves them out.
REBUILD_TESTS := TestReproducible TestDist

.PHONY: reproducible
reproducible: ## Build programs and package twice, in two places, and compare; also check `make dist` for both architectures
	$(GO) test $(RELEASE_TAGS) -count 1 -v -timeout 1h -run '$(call pattern_of,$(REBUILD_TESTS))' ./packaging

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
test-fresh: root ## `make demo` and `make test` as newcomers run them, on a bare Debian 12 and 13 that are gone afterwards; SUITE=trixie: only on Debian 13
	@./packaging/deps.sh fresh
	@status=0; for suite in $(SUITE); do ./packaging/fresh.sh $$suite || status=$$?; done; exit $$status

.PHONY: root
root:
	@[ "$$(id -u)" = 0 ] || { echo "this makes network namespaces and starts containerd: run it as root (sudo make $(MAKECMDGOALS))" >&2; exit 1; }

MODULE := stellar.io/stellar
# $(call packages_of,FILES) names the packages of some Go files.
packages_of = $(patsubst %/,$(MODULE)/%,$(sort $(dir $(1))))
# $(call tagged,CONSTRAINT) lists the test files that have exactly this build constraint.
tagged = $(shell grep -rlxF --include='*_test.go' '//go:build $(1)' *)
# $(call pattern_of,TESTS) is a pattern for -run and -skip.
pattern_of = ^($(shell echo $(1) | tr ' ' '|'))$$
# $(call tests_in,FILES) names the tests of some files.
tests_in = $(filter-out TestMain,$(shell sed -nE 's/^func (Test[A-Za-z0-9_]*).*/\1/p' $(1) </dev/null))
# $(call select,FILES,TESTS) are the arguments of `go test` that run the tests of some files, and further tests of their packages.
select = -run '$(call pattern_of,$(call tests_in,$(1)) $(2))' $(call longest_first,$(call packages_of,$(1)))

# The whole-node tests of `make test`.
FEATURES = $(shell awk '/^Test/ {print $$1}' integration/testdata/features.txt)
# These files of the product have a go statement, or call the method Go of a group.
STARTS_GOROUTINES := ^\s*go [[:alnum:]_.]+[(]|\.Go[(]
CONCURRENT_FILES = $(shell grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=testx --exclude-dir=testdata '$(STARTS_GOROUTINES)' *)
RACE_PACKAGES = $(call packages_of,$(CONCURRENT_FILES))
# In CI, `make test` leaves out the packages that run with the race detector.
PACKAGES = $(filter-out $(MODULE)/integration $(if $(CI),$(RACE_PACKAGES)),$(shell $(GO) list $(FLAGS) ./...))
# The longest packages start first, so that none of them runs alone at the end.
LONGEST_PACKAGES := $(addprefix $(MODULE)/,integration packaging netsetup raftstore)
longest_first = $(filter $(1),$(LONGEST_PACKAGES)) $(filter-out $(LONGEST_PACKAGES),$(1))

TEST_PACKAGES = ./packaging/gotest.sh pkgname -p 3 -parallel $$((4 * $$(nproc)))
TEST_NODES = ./packaging/gotest.sh testname
# Outside CI, Go's test cache keeps the results of `make test`: see internal/testx/need. ALL=1 repeats all tests.
UNCACHED = $(if $(CI)$(filter-out 0,$(ALL)),-count 1)
SIDE_BY_SIDE = $(MAKE) --no-print-directory --keep-going --jobs 2
IN_TURN = $(MAKE) --no-print-directory --keep-going --jobs 1

.PHONY: test-deps
test-deps: root
	@./packaging/deps.sh $(if $(CI),ci,test)

.PHONY: ci-deps
ci-deps: root
	@./packaging/deps.sh ci

# What a target does not install, its tests must not use, even where it happens to be present.
test-packages test-nodes: export STELLAR_TEST_PACKAGED_ONLY := 1
test-packages test-nodes rest-under-load rest-broken rest-others race-packages slow-packages: export STELLAR_TEST_NO_CONTAINERD_2 := 1

.PHONY: test-packages
test-packages: root ## One half of `make test`: each package's own tests
	@$(TEST_PACKAGES) $(UNCACHED) $(call longest_first,$(PACKAGES))

.PHONY: test-nodes
test-nodes: root ## The other half: whole nodes on the distribution's containerd, in namespaces that they make
	@$(TEST_NODES) $(UNCACHED) -run '$(call pattern_of,$(FEATURES))' ./integration

# Whole nodes mostly wait, and the packages' tests use the processors meanwhile.
# The packages are compiled first. Otherwise both halves, and each test that builds a program, would compile them at once.
.PHONY: test
test: test-deps ## What every change must pass: the packages' tests, and the whole-node tests of the main features (needs root); ALL=1: without Go's test cache
	@echo "make test: this takes some minutes, and the first run also compiles"
	@skips=$$(mktemp); trap 'rm -f "$$skips"' EXIT; status=0; \
	GOGC=400 $(GO) build ./... && STELLAR_TEST_SKIPS=$$skips $(SIDE_BY_SIDE) test-packages test-nodes || status=$$?; $(GIVE_CACHE); \
	[ ! -s "$$skips" ] || { echo "These tests did not run on this machine:"; cat "$$skips"; }; \
	echo "make test: $$([ $$status = 0 ] && echo passed || echo FAILED) in $$((SECONDS / 60)) min $$((SECONDS % 60)) s"; exit $$status

.PHONY: test-rest
test-rest: ci-deps ## In CI: all other whole-node tests without a build tag, with nerdctl and Docker 28
	@$(IN_TURN) rest-under-load rest-side-by-side

# These tests generate load for as long as they run, so other tests beside them would multiply their processor time.
LOAD_TESTS := TestExitNeverLeaks TestFaultDisks TestFaultKills TestFaultPartitions TestFaultTiming

# Go starts parallel subtests after all other tests. TestBroken has a process of its own, so that it does not run alone at the end.
.PHONY: rest-under-load rest-side-by-side rest-broken rest-others
rest-under-load:
	@$(TEST_NODES) -count 1 -parallel $$(nproc) -run '$(call pattern_of,$(LOAD_TESTS))' ./integration
rest-side-by-side:
	@$(SIDE_BY_SIDE) rest-broken rest-others
rest-broken:
	@$(TEST_NODES) -count 1 -timeout 1h -parallel $$(($$(nproc) + 1)) -run '^TestBroken$$' ./integration
rest-others:
	@$(TEST_NODES) -count 1 -timeout 1h -parallel $$((2 * $$(nproc))) -skip '$(call pattern_of,$(FEATURES) $(LOAD_TESTS) TestBroken)' ./integration

.PHONY: test-race
test-race: ci-deps ## In CI: the packages that start goroutines, with the race detector; then, without it, the packages' tests with the tags faults and !race
	@$(IN_TURN) race-packages slow-packages

# The race detector would be too slow for the tests in these files.
SLOW_FILES = $(filter-out integration/%,$(call tagged,faults || release) $(call tagged,!race))

# The race detector needs a second build of everything. Without inlining, the compiler takes half the time.
# The standard library keeps it, because the tests spend much of their time there.
RACE_FLAGS := -race -gcflags=all=-dwarf=false $(foreach prefix,github.com golang.org google.golang.org $(MODULE),'-gcflags=$(prefix)/...=-dwarf=false -l')

# The programs that tests build have no cgo, so they share the build cache with the other targets.
.PHONY: race-compile race-packages slow-packages
# CI fills the build cache for race-packages in the background. This links nothing, and runs no test.
race-compile:
	@GOGC=400 CGO_ENABLED=1 $(GO) list -export -test $(RACE_FLAGS) $(RACE_PACKAGES) >/dev/null
race-packages:
	@CGO_ENABLED=1 $(TEST_PACKAGES) -count 1 $(RACE_FLAGS) -exec 'env CGO_ENABLED=0' $(call longest_first,$(RACE_PACKAGES))
slow-packages:
	@$(TEST_PACKAGES) -count 1 -tags=grpcnotrace,faults $(call select,$(SLOW_FILES))

.PHONY: test-release
test-release: root deps build ## Before a release: the tests with the tag release, and those of containerd's events on containerd 2
	@$(SIDE_BY_SIDE) release-nodes release-packages release-containerd-2

RELEASE_FILES = $(call tagged,release)
# These files have tests that run on each version of containerd.
VERSIONED_FILES = $(filter-out $(RELEASE_FILES),$(shell grep -rlE --include='*_test.go' 'range (testx[.])?Versions[(][)]' *))
# These tests of CI also depend on containerd's events, its restarts, or the files that it gives to containers.
CONTAINERD_TESTS := TestByHand TestAgentKilled TestFaultRestarts TestNames TestServices TestComposeWithDocker
# With CI set, a skipped test fails the run.
TEST_RELEASE = CI=true ./packaging/gotest.sh testname $(RELEASE_TAGS) -count 1 -timeout 2h -p 2

.PHONY: release-nodes release-packages release-containerd-2
release-nodes:
	@$(TEST_RELEASE) $(call select,$(filter integration/%,$(RELEASE_FILES)))
release-packages:
	@$(TEST_RELEASE) -skip '$(call pattern_of,$(REBUILD_TESTS))' $(call select,$(filter-out integration/%,$(RELEASE_FILES)))
release-containerd-2:
	@STELLAR_TEST_CONTAINERD=2 $(TEST_RELEASE) $(call select,$(VERSIONED_FILES),$(CONTAINERD_TESTS))

# Which of Debian's releases the kernels are from: bullseye, bookworm, trixie; none is all.
RELEASE ?=

.PHONY: test-kernels
test-kernels: ## The main job, published ports, networks apart and tunnels on Debian's kernels 5.10, 6.1 and 6.12, and on arm64, in virtual machines; RELEASE=bookworm: one of them
	./packaging/deps.sh kernels
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/kernels/ ./cmd/stellar ./internal/testx/probe
	CGO_ENABLED=0 $(GO) test $(RELEASE_TAGS),kernels -c -o bin/kernels/job ./integration
	CGO_ENABLED=0 $(GO) test $(RELEASE_TAGS) -c -o bin/kernels/netsetup.test ./netsetup
	CGO_ENABLED=0 $(GO) test $(RELEASE_TAGS) -c -o bin/kernels/noderules.test ./internal/linux/noderules
	CGO_ENABLED=0 $(GO) test $(RELEASE_TAGS),kernels -c -o bin/kernels/tunnel.test ./routes/tunnel
ifneq ($(filter arm64,$(or $(JOBS),arm64)),)
	rm -f bin/kernels/arm64/*.deb
	GOARCH=arm64 $(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-arm64/ ./cmd/...
	VERSION='$(VERSION)' ARCH=arm64 STELLAR=bin/kernels/stellar ./packaging/pack.sh bin/linux-arm64 bin/kernels/arm64 deb
	GOARCH=arm64 $(GO) build -o bin/kernels/arm64/ ./internal/testx/probe
	GOARCH=arm64 $(GO) test $(RELEASE_TAGS),kernels -c -o bin/kernels/arm64/job ./integration
	GOARCH=arm64 $(GO) test $(RELEASE_TAGS) -c -o bin/kernels/arm64/netsetup.test ./netsetup
endif
	./packaging/kernels.sh $(RELEASE)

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

# A part of the table: SECTION=Docker, or SECTION='(Docker|Names)'.
SECTION ?= .*
FIGURES := testdata/bench/last.json

.PHONY: bench
bench: ## Measure, report the goals, and fail for a missed floor; SECTION=Docker: that part of the table alone
	@$(IN_TURN) bench-table $(if $(filter file,$(origin SECTION)),bench-targets)

.PHONY: bench-targets
bench-targets: root bench-deps ## One half of `make bench`: the BenchmarkTarget… of all packages
	@log=$$(mktemp); trap 'rm -f "$$log"' EXIT; \
	$(GO) test $(RELEASE_TAGS) -vet=off -v -p 1 -timeout 60m -run '^$$' -bench '^BenchmarkTarget' -benchtime 1x \
		$$(grep -rl --include='*_test.go' --exclude-dir=.cache '^func BenchmarkTarget' . | xargs dirname | sort -u) | tee "$$log"; \
	if grep -e '--- SKIP: ' "$$log" >&2; then echo "bench: these targets were skipped; the reasons are above" >&2; exit 1; fi

.PHONY: bench-table
bench-table: root bench-deps build ## The other half: a node, a cluster and its peers, in one table
	@echo "building what is measured …" >&2
	$(GO) test $(RELEASE_TAGS) -c -ldflags "-X stellar.io/stellar/integration.builtFrom=$$($(GIT) describe --always --dirty --abbrev=12 '--exclude=*' 2>/dev/null || echo unknown)" -o bin/bench ./integration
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
	$(GO) test -count 1 -run '^TestDocumentation$$' ./api/peerapi ./internal/archtest ./internal/testx/bench -update

.PHONY: docs
docs: ## The documentation as a site in .cache/site, every warning an error
	./packaging/deps.sh docs
	mkdocs build --quiet --strict
