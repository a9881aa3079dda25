# The steps of CI, and the tools of those who change tests. The Makefile includes this file.
#
# CI runs the tests with SHARE=brief, which leaves out the costly ones. The release check then runs the
# others with SHARE=rest. Without that variable, a target runs all of its tests.

FUZZTIME ?= 20s
# "make seeds" and "make soak" test SEEDS seeds, starting with FROM.
SEEDS    ?= 1000
FROM     ?= 1
# Failed tests write the history of operations, and a visualization of it, to bin/_artifacts.
KEEP     := -artifacts -outputdir bin

# These targets share one build, which needs no C compiler. The race detector has a second one.
SHARED := demo test explore test-all test-simulations test-impatient test-race test-demo test-newest test-redis test-httpstack test-web test-power compat check-safety baseline mixed-nodes mixed-fleets mixed-scenario \
	test-manual faults faults-race mutations seeds vet staticcheck lint typecheck
$(SHARED): export CGO_ENABLED = 0
$(SHARED): export GOFLAGS := -trimpath -gcflags=all=-dwarf=false -ldflags=-w $(shell $(GO) env GOFLAGS)

# The compiler and the simulations allocate much and keep little. With fewer collections they need
# about a quarter less time. Benchmarks keep the default.
$(SHARED) test-install test-windows soak build-all: export GOGC = 400

# See internal/testutil/long. "make test" overrides this with -short.
export LONG_TESTS = 1

.PHONY: test-all compat mixed hosts hosts-tools faults lint fuzz generate tools

# All tests of all modules, the short ones with the race detector. EXCEPT=DIR,DIR leaves out packages or
# modules, PACKAGES= the root module, and MODULES= the others.
test-all: tools hosts-tools $(if $(filter brief,$(SHARE)),,balancers)
	$(RUN) -modules "$(MODULES)" -except "$(EXCEPT)" all $(PACKAGES)

# A cluster on several hosts, which are network namespaces of this machine, with random faults.
# Needs root. Tests SEEDS seeds, starting with SEED, for MINUTES each.
MINUTES ?= 5
SEED    ?= 1
hosts: SEEDS = 1
hosts: tools hosts-tools
	@mkdir -p bin/testdata
	@# time.Now adds time.Skew, so that the clocks of hosts can be wrong.
	@sed '/^func Now()/,/^}/s/^\tsec, nsec, mono := .*/&\n\tsec += Skew/; s/^func Now()/var Skew int64\n\n&/' \
		"$$($(GO) env GOROOT)/src/time/time.go" >bin/testdata/time.go
	@echo "{\"Replace\": {\"$$($(GO) env GOROOT)/src/time/time.go\": \"bin/testdata/time.go\"," \
		"\"tests/e2e/hosts_clock_test.go\": \"tests/e2e/testdata/hosts_clock_test.go\"}}" >bin/testdata/overlay.json
	$(GO) test -v -count=1 $(KEEP) -overlay bin/testdata/overlay.json -timeout 24h -run 'TestHosts$$' ./tests/e2e \
		-hosts.for $(MINUTES)m -hosts.seed $(SEED) -hosts.seeds $(SEEDS)

# Opens the stored data of each release in testdata, and runs ordinary programs on the latest release
# and on this source. "make test-all" includes it.
compat: tools
	$(RUN) in tests/compat ./... -timeout 60m $(ARGS)

REV ?= $(LATEST)

# Upgrades a cluster of each commit in REV node by node, and downgrades it again, under load. The
# default is the latest release. "make -j2 mixed" runs both kinds at once.
.PHONY: mixed-nodes mixed-fleets
mixed: mixed-nodes mixed-fleets
mixed-nodes mixed-fleets: REV = $(LATEST)
mixed-nodes:  MIXED = . ./tests/e2e -timeout 20m -run '^TestMixedVersions$$' $(if $(filter rest,$(SHARE)),-e2e.covered $(LATEST)) -e2e.previous
mixed-fleets: MIXED = tests/compat . -timeout 20m -run '^TestMixed(Fleet|Logins|TooOld)$$' -previous
mixed-nodes mixed-fleets:
	status=0; for rev in $(REV); do \
		$(RUN) in $(MIXED) $$rev || { echo "--- FAIL: make $@ REV=$$rev"; status=1; }; \
	done; exit $$status

# Upgrades, grows, shrinks and restores a service on six hosts, with a bad list at each step. Needs root.
# ARGS='-run Scenario/URL' selects runs.
.PHONY: mixed-scenario
mixed-scenario: HANG = 40m
mixed-scenario: hosts-tools
	$(RUN) in tests/compat . -timeout 50m -parallel 6 -run '^TestMixedScenario$$' -previous $(LATEST) $(ARGS)

# Generates the plain manifests from the chart, and copies the alert rules into it.
manifests: helm
	$(GO) test -count=1 -run '^TestGeneratedFiles$$' ./tests/kubernetes -update

helm:
	@command -v helm >/dev/null 2>&1 || [ -x bin/helm/bin/helm ] || .ci/helm || \
		{ echo "Helm is missing, and micromamba could not install it"; exit 1; }

# The tests that internal/mutation names for the safety rules, without a bug, and the random ones
# with fewer seeds.
.PHONY: check-safety
check-safety:
	@mkdir -p bin
	$(GO) test -count=1 -vet=off -run '^TestCIRunsSafetyTests$$' ./internal/mutation -safety "$(CURDIR)/bin/safety.txt"
	$(RUN) listed bin/safety.txt

# Clusters in virtual time with random faults, and with random procedures of an operator: the seeds
# that follow those of "make test-all". They repeat exactly, which the first ones check. Two more
# run with Go's own scheduler and the race detector.
REPEAT = $(GO) run ./tests/repeat -hang $(HANG)
LAST_SEED ?= 60
.PHONY: faults-race
faults:
	$(REPEAT) -twice memory:1 faults:11-12 shards:11-12 requests:3 stops:5 forward:5 late:5 containment:9 operator:9-12
	$(REPEAT) faults:9-10 faults:13-$(LAST_SEED) shards:9-10 shards:13-18 requests:4-6 stops:6-20 drains:6-10 forward:6-15 \
		jobs:5-8 late:6-15 containment:10-$(LAST_SEED) operator:13-30 expect:5-34
faults-race:
	@mkdir -p bin
	$(GO) run -exec "env CGO_ENABLED=1" ./tests/run -hang $(HANG) in . $(KEEP) -timeout 55m ./tests/faults -race -trimpath=false \
		-run 'TestRandomFaults(WithShards)?$$' -faults.from 3 -faults.seeds 1

# SEEDS seeds of each random test in SUITES. A failed one prints the command that repeats it.
.PHONY: seeds
seeds:
	@mkdir -p bin
	$(REPEAT) $(addsuffix :$(FROM)-$$(($(FROM) + $(SEEDS) - 1)),$(SUITES))

# Also checks the conventions in internal/rules. "make -k lint" continues after a failed part.
.PHONY: gofmt vet build-staticcheck staticcheck tidy
lint: gofmt vet staticcheck tidy
	$(GO) test -count=1 -vet=off ./internal/rules

# The packages with files that only a build with cgo or with the race detector has.
WITH_CGO = $(sort $(dir $(shell grep -rlE '^//go:build.*(cgo|race)' --include='*.go' ./internal ./transport)))

# Runs the command $(1) with the packages of each module, also after it has failed for one. The root
# module reuses the build of "make test". With RACE=-race, the rest reuses the build of "make test-all".
analyze = $(1) $(filter-out ./transport/zmq,$(PACKAGES)); status=$$?; \
	(cd tools && $(1) ./...) || status=1; \
	export CGO_ENABLED= GOFLAGS="$$($(GO) env GOFLAGS) $(RACE) -trimpath=false"; \
	$(1) -tags=$(LIBZMQ) $(filter-out $(if $(LIBZMQ),,./transport/zmq/),$(WITH_CGO)) || status=1; \
	for m in $(MODULES); do (cd $$m && $(1) ./...) || status=1; done; exit $$status

gofmt:
	@unformatted=$$(gofmt -l .); if [ -n "$$unformatted" ]; then echo "run gofmt -w on:"; echo "$$unformatted"; exit 1; fi

vet:
	$(call analyze,$(GO) vet)
	$(GO) vet ./transport/zmq

build-staticcheck:
	$(GO) -C tools build -o "$(CURDIR)/bin/staticcheck" honnef.co/go/tools/cmd/staticcheck

staticcheck: build-staticcheck
	$(call analyze,"$(CURDIR)/bin/staticcheck")

# Checks each go.mod, and changes none.
tidy:
	for m in . $(filter-out $(PINNED),$(MODULES)) tools; do $(GO) -C $$m mod tidy -diff || exit 1; done
	.ci/from-clone sh -c 'for m in $(filter $(PINNED),$(MODULES)); do $(GO) -C $$m mod tidy -diff || exit 1; done'

# Takes the README's picture of the status page, with Chromium.
.PHONY: picture
picture: tools
	$(GO) -C tests/web test -count=1 -v -run '^TestPicture$$' . -picture "$(CURDIR)/docs/status-page.png"

# Runs each fuzz target for FUZZTIME.
fuzz: tools
	@for pkg in $$($(GO) list $(PACKAGES)); do \
		for target in $$($(GO) test -list '^Fuzz' $$pkg | grep ^Fuzz); do \
			echo "$$pkg $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg || exit 1; \
		done; \
	done

# Generates Go code from internal/raft/state/statepb/state.proto.
generate:
	@command -v protoc >/dev/null 2>&1 || ./.ci/install protobuf-compiler || \
		{ echo "protoc is missing and could not be installed; see internal/raft/state/statepb/doc.go"; exit 1; }
	$(GO) generate ./internal/raft/state/statepb

# Installs the programs that tests need; see .ci/tools.
tools:
	@.ci/tools

# For TestBalancers and TestWebapp, which CI leaves to the release check.
.PHONY: balancers
balancers:
	@{ command -v haproxy && command -v nginx; } >/dev/null 2>&1 || ./.ci/install haproxy nginx || \
		echo "haproxy or nginx could not be installed, which TestBalancers needs"

# For TestHosts, which is skipped without them.
hosts-tools:
	@[ "$$(id -u)" != 0 ] || { command -v ip && command -v nft && command -v mkfs.ext4; } >/dev/null 2>&1 || \
		./.ci/install iproute2 nftables e2fsprogs || echo "nftables could not be installed: skipping TestHosts"
