# Start with "make demo" and "make test", which need only Go. Run "make check" before you commit.
# "make help" lists the targets that have a comment with "##".
# Targets that need more name the Debian packages that are missing, and then install them.

GO       ?= go
# go.mod excludes transport/zmq from ./..., and its tests in other packages have a build tag.
LIBZMQ   := $(shell pkg-config --exists libzmq 2>/dev/null && echo libzmq)
PACKAGES ?= ./... $(if $(LIBZMQ),./transport/zmq)
FUZZTIME ?= 20s
# Modules of their own, because of their dependencies.
MODULES  := provider openstack contrib/otel contrib/certmagic contrib/grpc contrib/scs examples/webapp tests/gocron tests/web tests/compat
# Those that users install. They require a commit of the root module; see "make pin".
PINNED   := provider openstack contrib/otel contrib/certmagic contrib/grpc contrib/scs
OPENSTACK_TESTS := TestReal|TestContainers|TestObjects|Segments|Upload|TestResume|TestTimeLimit|TestDownload|TestKeep|TestScheduledBackups
LONG_REDIS_TESTS := TestKilledGateways|TestPowerLoss|TestBrokenConnections|TestRestarts|TestSeveralGateways|TestRequests/keys
# "make seeds" and "make soak" test SEEDS seeds, starting with FROM.
SEEDS    ?= 1000
FROM     ?= 1
# Failed tests write the history of operations, and a visualization of it, to bin/_artifacts.
KEEP     := -artifacts -outputdir bin
# Calls go test, and aborts a package in which no test starts or ends for HANG. BRIEF=1 leaves out
# what is too costly for CI.
HANG     ?= 10m
RUN       = $(GO) run ./tests/run -hang $(HANG) $(if $(BRIEF),-brief)

# These targets share one build, which needs no C compiler. The race detector has a second one.
SHARED := demo test test-all test-simulations test-impatient test-race test-demo test-previous test-newest test-redis test-httpstack test-web test-power compat compat-latest baseline mixed-nodes mixed-fleets \
	test-manual test-previous-modules test-previous-root faults-twice faults-once faults-race mutations seeds vet staticcheck rules typecheck
$(SHARED): export CGO_ENABLED = 0
$(SHARED): export GOFLAGS := -trimpath -gcflags=all=-dwarf=false -ldflags=-w $(shell $(GO) env GOFLAGS)

# The compiler and the simulations allocate much and keep little. With fewer collections they need
# about a quarter less time. Benchmarks keep the default.
$(SHARED) test-install test-windows soak build-all: export GOGC = 400

# See internal/testutil/long. "make test" overrides this with -short.
export LONG_TESTS = 1

.PHONY: build build-all demo test test-all test-openstack test-redis compat baseline mixed hosts hosts-tools faults soak check lint bench bench-kv bench-lock bench-msg bench-change bench-call bench-fleet bench-shard bench-memory fuzz generate tools clean

# bin/kith is linked statically, so that it runs in an empty container.
build: ## build bin/kith
	@mkdir -p bin
	CGO_ENABLED=0 $(GO) build -o bin/kith ./cmd/kith

.PHONY: help
help:
	@awk -F ':.* ## ' '/^[a-z-]+:.* ## / { printf "make %-16s %s\n", $$1, $$2 }' Makefile

# The files of a release, in dist: archives, Debian packages, an OCI image and checksums.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
.PHONY: dist
dist: ## build the files of a release
	@{ command -v zip && [ -d /usr/share/ca-certificates/mozilla ]; } >/dev/null || ./.ci/install zip ca-certificates || \
		{ echo "zip or ca-certificates is missing and could not be installed"; exit 1; }
	rm -rf dist
	packaging/dist dist $(PLATFORMS)

# Makes the modules in PINNED require the commit PIN of the root module; see "Modules" in
# docs/design/development.md.
PIN ?= HEAD
.PHONY: pin
pin: ## make the nested modules require HEAD, or PIN=commit
	commit=$$(git rev-parse --verify "$(PIN)^{commit}") && export commit && GOWORK=off .ci/from-clone sh -c \
		'for m in $(PINNED); do $(GO) -C $$m get github.com/kith-go/kith@$$commit && $(GO) -C $$m mod tidy || exit 1; done'

# The pins are in this history, and have its feature level. In a release, they also have its version.
.PHONY: compare-pins
compare-pins:
	.ci/check-pins "$(PIN)" $(PINNED)

.PHONY: check-pins
check-pins: compare-pins ## check that the go command installs the nested modules
	$(RUN) in . ./tests/install -timeout 60m -run '^TestGoCommand$$'

.PHONY: tags
tags: ## tag all modules of each release; pushes nothing
	@.ci/tags $(PINNED)

# Kills, restarts, adds, removes and replaces replicas of a small program on this machine; see examples/demo.
demo: ## kill, restart and replace replicas on this machine; needs only Go
	@mkdir -p bin
	$(GO) build -o bin/demo ./examples/demo
	bin/demo

# The short tests, some of them with real processes.
# "GOFLAGS=-count=1 make test" ignores cached results.
test: PACKAGES = ./...
test: ## run the short tests; needs only Go; PACKAGES=./kv selects
	$(RUN) quick $(PACKAGES)

# All tests of all modules, the short ones with the race detector. EXCEPT=DIR,DIR leaves out packages or
# modules, PACKAGES= the root module, and MODULES= the others.
test-all: tools hosts-tools $(if $(BRIEF),,balancers) ## run all tests of all modules
	$(RUN) -modules "$(MODULES)" -except "$(EXCEPT)" all $(PACKAGES)

# With "make test-race mixed", this has all that BRIEF=1 leaves out.
.PHONY: test-simulations
test-simulations: tools ## run all directed tests of clusters in virtual time
	$(RUN) all ./tests/cluster ./tests/faults ./tests/impatient ./shard ./cron

# Callers give up all kinds of calls on real sockets, with the race detector, while nodes restart.
.PHONY: test-impatient
test-impatient: MINUTES = 10
test-impatient: tools ## give up calls while nodes restart; MINUTES=10
	CGO_ENABLED=1 $(GO) test -v -count=1 -vet=off -race -trimpath=false -timeout $$(($(MINUTES) + 20))m ./tests/impatient \
		-run '^TestRealSockets$$' -restarts -for $(MINUTES)m

# The long tests of the root module with the race detector, except the simulations.
.PHONY: test-race
test-race: tools hosts-tools balancers ## run the long tests with the race detector
	$(RUN) -race -except internal/mutation,tests/install,examples/demo all $(PACKAGES)

# The demo, the short tests and a few seeds with the newest release of Go.
.PHONY: test-newest-go
test-newest-go: ## test with the newest Go
	GOTOOLCHAIN=go1.27.5 $(MAKE) demo test seeds FROM=101 SEEDS=5

.PHONY: ci release-check
ci: ## run all checks of CI
	.ci/run

# Needs root and micromamba. Skips the steps that have passed with the same code. After a fix,
# CARRY='models seeds-*' also keeps the results of these steps.
release-check: ## run the slow checks before a release; resumes
	@.ci/release

# Asks Go's database of vulnerabilities about the modules that users install. Without a network it
# reports that it has not run, which fails only with ONLINE=1.
.PHONY: vulncheck
vulncheck: ## look for known vulnerabilities
	GO="$(GO)" .ci/vulncheck . $(PINNED)

# The tests that read prose, except the slow ones that .ci/record lists with their pages.
.PHONY: test-manual
test-manual: tools hosts-tools balancers ## run the tests that read the manual
	$(RUN) in . ./tests/docs ./internal/rules ./internal/node/health ./metrics -timeout 60m
	$(RUN) in . ./gateway/redis ./service -run 'TestAccessLists|TestPrometheus'
	$(RUN) in bench ./performance

# Checks that a test catches each deliberate bug.
.PHONY: mutations
mutations: ## check that each deliberate bug is caught
	$(RUN) in . ./internal/mutation -timeout 60m

# The demo with the race detector, and with faults that it must notice.
.PHONY: test-demo
test-demo: ## test the demo
	$(RUN) -race all ./examples/demo

# Installs kith with the go command, from the archives and as a Debian package. One test compiles it
# for each platform.
.PHONY: test-install
test-install: HANG = 40m
test-install: tools ## test go install, the archives and the Debian package
	$(RUN) in . ./tests/install -timeout 60m

# Cuts the power of agents on images with ext4 and xfs; see tests/power. Needs root.
# ARGS='-run TestCuts/xfs/restore' selects phases.
.PHONY: test-power
test-power: ## cut the power on real file systems
	@[ "$$(id -u)" != 0 ] || { command -v ip && command -v mkfs.ext4 && command -v mkfs.xfs; } >/dev/null 2>&1 || \
		./.ci/install iproute2 e2fsprogs xfsprogs || echo "iproute2, e2fsprogs or xfsprogs could not be installed"
	$(GO) build -o bin/power/kith ./cmd/kith
	$(GO) test -v -count=1 -vet=off -parallel 2 -timeout 90m ./tests/power -kith "$(CURDIR)/bin/power/kith" $(ARGS)

# Replicas, the command, and the short tests of storage, files and kithtest, under Wine.
.PHONY: test-windows
test-windows: ## test under Wine
	tests/windows/run

# Compares package forward with a bare server, beside popular routers and libraries. They take long to
# compile, so this target also lints the module. ARGS='-run TestTable/download/gin' selects rows.
.PHONY: test-httpstack
test-httpstack: build-staticcheck ## test forwarding with gin, echo, gorilla, gRPC and others
	$(RUN) in tests/httpstack ./... -parallel 32 -timeout 30m $(ARGS)
	cd tests/httpstack && $(GO) mod tidy -diff && $(GO) vet ./... && "$(CURDIR)/bin/staticcheck" ./...

# Runs three processes of examples/webapp behind the manual's haproxy, with Chromium.
.PHONY: test-web
test-web: tools balancers ## test examples/webapp through a deploy and an outage, in a browser
	$(RUN) in tests/web . -timeout 30m -run '^TestWebapp$$'

# The tests of the benchmarks, which run each of them briefly.
.PHONY: test-bench
test-bench: tools bench-redis ## run each benchmark briefly
	$(RUN) in bench ./... -p 1 -timeout 60m

# Checks that the benchmarks compile, and the modules for other systems.
build-all: tools typecheck ## compile the benchmarks, and type-check for other systems
	cd bench && $(GO) vet ./... && $(GO) test -count=1 ./performance ./harness

.PHONY: typecheck
typecheck:
	for os in darwin windows; do $(GO) -C internal/tools run ./typecheck $$os $(abspath . $(PINNED)) || exit 1; done
	for arch in 386 arm; do $(GO) -C internal/tools run ./typecheck linux/$$arch $(abspath .) || exit 1; done

# A cluster on several hosts, which are network namespaces of this machine, with random faults.
# Needs root. Tests SEEDS seeds, starting with SEED, for MINUTES each.
MINUTES ?= 5
SEED    ?= 1
hosts: SEEDS = 1
hosts: tools hosts-tools ## inject faults into real hosts in namespaces; MINUTES=5 SEED=1
	@mkdir -p bin/testdata
	@# time.Now adds time.Skew, so that the clocks of hosts can be wrong.
	@sed '/^func Now()/,/^}/s/^\tsec, nsec, mono := .*/&\n\tsec += Skew/; s/^func Now()/var Skew int64\n\n&/' \
		"$$($(GO) env GOROOT)/src/time/time.go" >bin/testdata/time.go
	@echo "{\"Replace\": {\"$$($(GO) env GOROOT)/src/time/time.go\": \"bin/testdata/time.go\"," \
		"\"tests/e2e/hosts_clock_test.go\": \"tests/e2e/testdata/hosts_clock_test.go\"}}" >bin/testdata/overlay.json
	$(GO) test -v -count=1 $(KEEP) -overlay bin/testdata/overlay.json -timeout 24h -run 'TestHosts$$' ./tests/e2e \
		-hosts.for $(MINUTES)m -hosts.seed $(SEED) -hosts.seeds $(SEEDS)

# Checks the API, commands, routes, JSON fields and stored data against the baselines of each
# release in testdata, and runs ordinary programs on the releases and on this source. "make test-all"
# includes it.
compat: tools ## compare API, stored data and ordinary programs with the releases
	$(RUN) in tests/compat ./... -timeout 60m $(ARGS)

# The commit of the latest release, and its version.
LATEST  := 26978875
REV     ?= $(LATEST)
RELEASE ?= 0.10.0

# The first release with rolling upgrades, 0.3.0, and those between it and the latest.
OLDEST  := 97a0b79
BETWEEN := 62dfee4 9760a068 e499a810 5443d264 143fa573 16aea67c

# "make compat" without the builds of releases before the latest.
.PHONY: compat-latest
compat-latest: tools
	$(RUN) in tests/compat ./... -timeout 30m -skip 'TestExamplesOfListedRelease|TestOldAndNewNodes|TestNoSecondClusterBesideOldNode' \
		-programs.releases $(LATEST)

.PHONY: latest-release
latest-release:
	@echo $(LATEST)

# Runs the tests that the commit REV has for the public packages with this source; see
# testdata/README.md. ARGS='-run TestPrevious/shard' selects a package.
.PHONY: test-previous
test-previous: HANG = 40m
test-previous: tools ## run the latest release's tests with this source
	$(RUN) in tests/compat . -timeout 90m -run '^TestPrevious$$' -previous.tests=$(REV) $(ARGS)

# A program may upgrade the root module alone, and the nested modules import its internal packages.
.PHONY: test-previous-modules
test-previous-modules: ## build the latest release's nested modules with this root module
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && export GOWORK=off && \
		git archive -o "$$dir/source.tar" "$(REV)" && tar -xf "$$dir/source.tar" -C "$$dir" && \
		for m in $$(git ls-tree --name-only "$(REV)" $(PINNED)); do \
			echo "$$m of $(REV)" && $(GO) -C "$$dir/$$m" mod edit -replace "github.com/kith-go/kith=$(CURDIR)" && \
				$(GO) -C "$$dir/$$m" build -mod=mod ./... || exit 1; \
		done

# A pin does not raise a program's tagged root module. So contrib/scs keeps working with the root module
# of 0.10.0, wherever its pin moves.
.PHONY: test-previous-root
test-previous-root: REV = 26978875
test-previous-root: ## test contrib/scs with the root module of 0.10.0
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && export GOWORK=off && \
		git archive -o "$$dir/source.tar" "$(REV)" && tar -xf "$$dir/source.tar" -C "$$dir" && \
		rm -rf "$$dir/contrib/scs" && cp -R contrib/scs "$$dir/contrib" && \
		$(GO) -C "$$dir/contrib/scs" mod edit -replace github.com/kith-go/kith=../.. && \
		$(GO) -C "$$dir/contrib/scs" test -mod=mod -vet=off ./...

# Writes the baselines of the commit REV to testdata/RELEASE; see testdata/README.md.
baseline: tools ## record a release; REV=commit RELEASE=version
	@mkdir -p testdata/$(RELEASE)
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && \
		git archive -o "$$source/source.tar" "$(REV)" && tar -xf "$$source/source.tar" -C "$$source" && \
		$(GO) -C "$$source" build -o kith ./cmd/kith && \
		testdata/make-state "$$source/kith" testdata/$(RELEASE) && \
		$(GO) -C tests/compat test -count=1 -timeout 20m -run '^Test(GoAPI|Commands|HTTPAPI|JSONFields|JSONOutput)$$' . \
			-source "$$source" -record "$(CURDIR)/testdata/$(RELEASE)"

# Upgrades a cluster of each commit in REV node by node, and downgrades it again, under load. By
# default these are the latest release and the oldest. "make -j2 mixed" runs both kinds at once.
.PHONY: mixed-nodes mixed-fleets
mixed: mixed-nodes mixed-fleets ## upgrade and downgrade clusters under load; REV=commit
mixed-nodes mixed-fleets: REV = $(LATEST) $(OLDEST)
mixed-nodes:  MIXED = . ./tests/e2e -timeout 20m -run '^TestMixedVersions$$' -e2e.previous
mixed-fleets: MIXED = tests/compat . -timeout 20m -run '^TestMixedFleet$$' -previous
mixed-nodes mixed-fleets:
	status=0; for rev in $(REV); do \
		$(RUN) in $(MIXED) $$rev || { echo "--- FAIL: make $@ REV=$$rev"; status=1; }; \
	done; exit $$status

# Tests the module openstack with Keystone, Swift, Neutron, Nova, Glance and Cinder. Needs root the
# first time.
test-openstack: ## test with real OpenStack services
	TOKEN_LIFETIME=30 .ci/openstack sh -c 'cd openstack && $(GO) test -p 1 -count=1 -v -timeout 20m -run "$(OPENSTACK_TESTS)" . ./cluster -real'

# The tests of gateway/redis with Redis 6.2 and 8, if micromamba can install them; "make test-all"
# uses Debian's version. Leaves out the long tests, which kill gateways or wait for replies to expire.
test-redis: ## test the gateway with Redis 6.2 and 8
	.ci/redis $(GO) test -count=1 -vet=off -parallel 4 -timeout 10m -skip '$(LONG_REDIS_TESTS)' ./gateway/redis

# Runs the Helm chart on real kubelets, inside namespaces; see docs/kubernetes.md. Needs root and
# micromamba. IMAGE=ARCHIVE uses that image instead of making one; ARGS='-steps zone' runs one step.
.PHONY: test-kubernetes manifests helm
test-kubernetes: helm hosts-tools ## test the chart on real kubelets
	tests/kubernetes/install-programs bin/kubernetes
	$(if $(IMAGE),,$(MAKE) dist PLATFORMS=linux/$$($(GO) env GOARCH))
	$(GO) test -v -count=1 -timeout 60m -run '^TestKubernetes$$' ./tests/kubernetes \
		-image $(abspath $(or $(IMAGE),dist/kith_*_oci.tar)) $(ARGS)

# Generates the plain manifests from the chart, and copies the alert rules into it.
manifests: helm ## regenerate the manifests after a change of the chart or the alerts
	$(GO) test -count=1 -run '^TestGeneratedFiles$$' ./tests/kubernetes -update

helm:
	@command -v helm >/dev/null 2>&1 || [ -x bin/helm/bin/helm ] || .ci/helm || \
		{ echo "Helm is missing, and micromamba could not install it"; exit 1; }

# The modules require the oldest sound versions of their dependencies; see docs/reference/imports.md. This runs
# the short tests, and all of the Redis gateway and of gossip, with the newest, in a copy of the source.
.PHONY: test-newest
test-newest: tools ## test with the newest dependencies
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
		git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$$dir" && cd "$$dir" && \
		for m in $(PINNED); do $(GO) -C $$m mod edit -replace "github.com/kith-go/kith=$$dir" || exit 1; done && \
		for m in . $(PINNED); do (cd $$m && GOWORK=off $(GO) get $$($(DEPENDENCIES)) && $(GO) mod tidy) || exit 1; done && \
		for m in . $(PINNED); do $(RUN) in $$m ./... -short || exit 1; done && \
		$(RUN) in . ./gateway/redis ./membership ./internal/node/gossip -parallel 4 -timeout 20m

# Prints MODULE@latest for each direct dependency of the module in the current directory.
DEPENDENCIES = awk '$$NF ~ /^v[0-9]/ && !/kith-go/ { print $$(NF-1) "@latest" }' go.mod

check: lint test ## lint and test; run it before you commit

# Clusters in virtual time with random faults, and with random procedures of an operator: the seeds
# that follow those of "make test-all". They repeat exactly, which the first ones check. Two more
# run with Go's own scheduler and the race detector.
REPEAT = $(GO) run ./tests/repeat -hang $(HANG)
LAST_SEED ?= 100
.PHONY: faults-twice faults-once faults-race
faults: tools faults-twice faults-once faults-race ## run CI's seeds of the random tests
faults-twice:
	$(REPEAT) -twice memory:1 faults:11-12 shards:11-12 requests:3 stops:5 forward:5 late:5 containment:9 operator:9-12
faults-once:
	$(REPEAT) faults:9-10 faults:13-$(LAST_SEED) shards:9-10 shards:13-18 requests:4-6 stops:6-20 forward:6-15 \
		late:6-15 containment:10-$(LAST_SEED) operator:13-30 expect:5-34
faults-race:
	@mkdir -p bin
	$(GO) run -exec "env CGO_ENABLED=1" ./tests/run -hang $(HANG) in . $(KEEP) -timeout 55m ./tests/faults -race -trimpath=false \
		-run 'TestRandomFaults(WithShards)?$$' -faults.from 3 -faults.seeds 1

# Checks the models of the protocols with Spin, and that it finds the faults that they can switch on.
.PHONY: models
models: tools ## check the protocols with Spin
	$(GO) test -count=1 -v -vet=off -timeout 55m ./tests/models -models

# SEEDS seeds of each random test in SUITES. A failed one prints the command that repeats it.
SUITES ?= faults shards requests stops forward late containment operator expect
.PHONY: seeds fresh-seeds
seeds: ## run other seeds; FROM=500 SEEDS=20 SUITES=late
	@mkdir -p bin
	$(REPEAT) $(addsuffix :$(FROM)-$$(($(FROM) + $(SEEDS) - 1)),$(SUITES))

# Seeds that no earlier run has had.
fresh-seeds: SEEDS = 200
fresh-seeds: ## run 200 new seeds of each random test
	$(MAKE) seeds FROM=$$(date +%s) SEEDS=$(SEEDS)

# What is too slow for a release. Takes several hours.
soak: tools seeds ## run many seeds, and mixed clusters of all other releases, for hours
	$(MAKE) mixed REV="$(BETWEEN)"
	$(GO) test ./tests/cluster -count=1 -timeout 4h -v -run 'TestFleet' -fleet.size 300 -fleet.churn 5000
	$(GO) test ./tests/cluster -count=1 -timeout 4h -run TestNothingPilesUp -piles.time 168h
	$(GO) test -count=1 -timeout 1h ./internal/raft/bootstrap -times 50
	$(GO) test -count=1 -timeout 1h -v ./tests/models -models.large -run LargeBounds
	$(GO) test -count=1 -timeout 1h ./internal/storage/wal -seeds 500
	$(GO) test -count=1 -timeout 1h ./internal/raft/state -rapid.checks 50000
	$(GO) test -count=1 -timeout 1h ./kv -rapid.checks 50000
	$(GO) test -count=1 -timeout 1h ./transport/zmtp -run LongStream -zmtp.stream 10240
	$(GO) test -count=1 $(KEEP) -timeout 2h ./tests/e2e -e2e.seeds 50 -e2e.from $(FROM) -e2e.rounds 200

# "make -k lint" continues after a failed part. With RACE=-race, vet and staticcheck reuse the
# packages that "make test-all" has compiled.
.PHONY: gofmt vet build-staticcheck staticcheck tidy rules
lint: gofmt vet staticcheck tidy rules ## run gofmt, vet, staticcheck, go mod tidy and the house rules

# Runs the command $(1) with the packages of each module, also after it has failed for one.
analyze = export CGO_ENABLED= GOFLAGS="$$($(GO) env GOFLAGS) $(if $(RACE),$(RACE) -trimpath=false)"; $(1) -tags=$(LIBZMQ) $(PACKAGES); status=$$?; \
	for m in $(MODULES) internal/tools; do (cd $$m && $(1) ./...) || status=1; done; exit $$status

gofmt:
	@unformatted=$$(gofmt -l .); if [ -n "$$unformatted" ]; then echo "run gofmt -w on:"; echo "$$unformatted"; exit 1; fi

vet:
	$(call analyze,$(GO) vet)
	$(GO) vet ./transport/zmq

build-staticcheck:
	$(GO) -C internal/tools build -o "$(CURDIR)/bin/staticcheck" honnef.co/go/tools/cmd/staticcheck

staticcheck: build-staticcheck
	$(call analyze,"$(CURDIR)/bin/staticcheck")

# Checks each go.mod, and changes none.
tidy:
	for m in . $(filter-out $(PINNED),$(MODULES)) internal/tools; do $(GO) -C $$m mod tidy -diff || exit 1; done
	.ci/from-clone sh -c 'for m in $(filter $(PINNED),$(MODULES)); do $(GO) -C $$m mod tidy -diff || exit 1; done'

# The conventions that internal/rules checks: imports between packages, doc comments.
rules:
	$(GO) test -count=1 -vet=off ./internal/rules

# Benchmarks; docs/design/performance.md explains the results.
bench: tools ## run the small benchmarks; bench/README.md has bench-kv and the others
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench . -benchtime 2s -timeout 60m ./peers ./kithtest/memnet . ./membership
	$(GO) test -v -run 'TestIdleCostDoesNotGrow|TestMemoryIsFlatUnderChurn' ./membership -args -big
	cd bench && CGO_ENABLED=0 $(GO) test -v -timeout 60m ./gossip -args -big -quiet 1h -settle 1m
	cd bench && CGO_ENABLED=0 $(GO) run ./start

# Runs all benchmarks, in under an hour, and rewrites the figures of docs/design/performance.md and
# README.md. ARGS=kv repeats one suite; see bench/performance.
.PHONY: performance
performance: tools bench-redis ## run all benchmarks, and rewrite the published figures
	@{ [ -e /usr/share/java/zookeeper.jar ] && /usr/bin/python3 -c 'import celery, redis'; } 2>/dev/null || \
		./.ci/install zookeeper python3-celery python3-redis || \
		echo "ZooKeeper and Celery could not be installed: the suites lock and call will be incomplete"
	cd bench && $(GO) run ./performance $(ARGS)

# Takes the README's picture of the status page, with Chromium.
.PHONY: picture
picture: tools ## take the README's picture of the status page
	$(GO) -C tests/web test -count=1 -v -run '^TestPicture$$' . -picture "$(CURDIR)/docs/status-page.png"

# Compares keys with dragonboat, hashicorp/raft, etcd and NATS JetStream, on this machine's disk, in half an hour.
# ARGS=-quick takes a minute; ARGS=-extra also measures a million keys.
bench-kv: tools bench-redis
	cd bench && CGO_ENABLED=0 $(GO) run ./kv $(ARGS)

# Compares locks and groups with etcd and, if installed (apt-get install zookeeper), ZooKeeper,
# in half an hour. ARGS=-quick takes a minute.
bench-lock: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./lock $(ARGS)

# Compares messages with plain libzmq, NATS, gRPC and TCP, in twenty minutes. Needs libzmq
# (apt-get install gcc libc6-dev pkg-config libzmq3-dev). ARGS=-quick takes a minute.
bench-msg: tools
	cd bench && $(GO) build -o ../bin/bench-msg-cgo ./msg
	cd bench && CGO_ENABLED=0 $(GO) run ./msg -cgo $(CURDIR)/bin/bench-msg-cgo $(ARGS)

# Compares with etcd what users notice while the cluster changes, in a few minutes. ARGS=-quick takes a
# minute; ARGS='-size 1024' has 1 GiB of state.
bench-change: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./change $(ARGS)

# Compares calls of functions with Celery (apt-get install python3-celery python3-redis) and NATS micro services, in
# five minutes. ARGS=-quick takes a minute.
bench-call: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./call $(ARGS)

# Compares three voters and 97 observers with three voters alone, and with etcd and 97 watching
# processes, in three minutes. ARGS='-observers 27' is smaller; ARGS=-h lists the flags.
bench-fleet:
	cd bench && CGO_ENABLED=0 $(GO) run ./fleet $(ARGS)

# Compares shards with mutexes in etcd and with a gossip ring (grafana/ckit), in about three minutes.
# ARGS=-quick takes a minute.
bench-shard: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./shard $(or $(ARGS),-time 1s -rounds 9)

# Compares forwarded HTTP requests with httputil.ReverseProxy, in about two minutes. ARGS=-quick is a smoke test.
.PHONY: bench-forward
bench-forward:
	cd bench && CGO_ENABLED=0 $(GO) run ./forward $(or $(ARGS),-time 500ms -rounds 15)

# Compares rate limits and sessions with Redis, in two minutes. ARGS=-quick is a smoke test.
.PHONY: bench-web
bench-web: bench-redis
	cd bench && CGO_ENABLED=0 $(GO) run ./web $(or $(ARGS),-time 500ms -rounds 8)

# Measures locks beside bulk writes, retries and listers, in three minutes. ARGS=-quick is a smoke test.
.PHONY: bench-overload
bench-overload:
	cd bench && CGO_ENABLED=0 $(GO) run ./overload $(or $(ARGS),-time 3s)

# Measures how many computing goroutines cost a program its locks, beside etcd's client, in about eight
# minutes. ARGS=-quick is a smoke test; ARGS='-load web' shows one trial in detail.
.PHONY: bench-busy
bench-busy:
	cd bench && CGO_ENABLED=0 $(GO) run ./busy $(or $(ARGS),-time 4s)

# Measures the peak memory of nodes with 256 MiB of state, in two minutes.
bench-memory:
	cd bench && CGO_ENABLED=0 $(GO) run ./memory -rounds 1 $(ARGS)

# Measures the cost of each operation at three sizes, and marks those that grow, in about a minute.
# ARGS='-only semaphore' selects rows; ARGS=-write rewrites bench/results/growth.txt.
.PHONY: bench-growth
bench-growth:
	cd bench/growth && CGO_ENABLED=0 $(GO) test -timeout 30m -run '^TestGrowth$$' -full $(ARGS)

# Runs each fuzz target for FUZZTIME.
fuzz: tools ## run each fuzz target; FUZZTIME=1m
	@for pkg in $$($(GO) list $(PACKAGES)); do \
		for target in $$($(GO) test -list '^Fuzz' $$pkg | grep ^Fuzz); do \
			echo "$$pkg $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$pkg || exit 1; \
		done; \
	done

# Generates Go code from internal/raft/state/statepb/state.proto.
generate: ## regenerate code after a change of state.proto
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

# For bench/web and the counters of bench/kv: Redis before 7.2 lacks WAITAOF.
.PHONY: bench-redis
bench-redis:
	@[ -x bin/redis/bin/redis-server ] || micromamba create -q -y -p "$$PWD/bin/redis" -c conda-forge 'redis-server=8' || \
		echo "Redis 8 could not be installed with micromamba: the benchmarks use the redis-server in PATH"

# For TestHosts, which is skipped without them.
hosts-tools:
	@[ "$$(id -u)" != 0 ] || { command -v ip && command -v nft && command -v mkfs.ext4; } >/dev/null 2>&1 || \
		./.ci/install iproute2 nftables e2fsprogs || echo "nftables could not be installed: skipping TestHosts"

clean: ## delete bin and dist
	rm -rf bin dist
