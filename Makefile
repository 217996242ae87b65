# Every step that CI runs is a target here. Run `make` before a commit.
# `make help` prints `##@` lines as headings, and the `##` lines above a target as its description.

GO       ?= go
# The packages with the longest tests start first, so that no processor is idle at the end.
PACKAGES ?= ./test/serve ./test/... ./broker ./cmd/... ./internal/cluster/... ./internal/server/... ./...

# The dependency cockroachdb/swiss does not compile with Go 1.28 or later. Only then is another toolchain downloaded.
GO_MINOR := $(shell $(GO) env GOVERSION 2>/dev/null | sed -n 's/.*go1\.\([0-9]*\).*/\1/p')
ifeq ($(shell [ 0$(GO_MINOR) -ge 28 ] && echo unsupported),unsupported)
export GOTOOLCHAIN := go1.26.12
endif

# `myelin version` prints these. They are empty without git.
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
COMMIT  ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null)
LDFLAGS  = -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)

# Programs, tests and checks are compiled with the same flags, so they share the build cache. They are linked without
# debugging data, a sixth of the work of compiler and linker. Tests that build a program inherit the variables.
SHARED_FLAGS = -trimpath -gcflags=all=-dwarf=false
SHARED_ENV   = GOFLAGS='$(shell $(GO) env GOFLAGS) $(SHARED_FLAGS)'
SHARED_GO    = $(SHARED_ENV) $(GO)
STATIC_GO    = CGO_ENABLED=0 $(SHARED_GO)
COMPILER_GC  = GOGC=$(shell tools/gogc.sh)
BUILD        = $(COMPILER_GC) $(STATIC_GO) build

# Tools have a module of their own, so that they cannot change the product's dependencies.
TOOL = $(GO) tool -modfile=tools/go.mod

# `make lint` vets the tests. Many of them mostly wait, so more packages run at once than there are processors.
EXTRA_PACKAGES = 3
TEST = $(SHARED_GO) test -ldflags '-s -w $(TEST_LDFLAGS)' -toolexec 'env $(COMPILER_GC)' -vet=off -p $$(($$(getconf _NPROCESSORS_ONLN) + $(EXTRA_PACKAGES)))

# The quick targets hash passwords at the lowest cost, and give the property tests the same seed in each run.
test test-race: TEST_LDFLAGS = -X github.com/myelin-mqtt/myelin/internal/access/auth.cheapHashes=yes
test check: export RAPID_SEED ?= 1

# These suites test the whole program at length, or the tools of other targets. `make test` does not even compile them.
LONG_SUITES = test/(bench|cluster|diskfull|homes|incidents|install|manual|neighbours|program|released|siege|stories|torture)

# $(call except,PATTERN) removes the packages in the folders that match the pattern from a list.
except = $(if $1,| grep -vE '/$1(/|$$)')

# $(call run-tests,VARIABLES,FILTERS,FLAGS) tests the packages that pass the filters.
define run-tests
@began=$$(date +%s); result=passed; \
packages=$$($(GO) list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(PACKAGES)) && \
CGO_ENABLED=0 $1 $(TEST) -timeout 30m $3 $(TEST_FLAGS) $$(echo "$$packages" $2) || result=FAILED; \
echo "The tests have $$result, in $$(($$(date +%s) - began)) seconds."; \
[ $$result = passed ]
endef

.DEFAULT_GOAL := all
.PHONY: all check build build-clockjump build-32 deb release release-check run home home-faults test test-long test-all test-machine test-million test-arm test-windows test-chart test-race test-kafka test-386 fuzz fmt fmt-check lint conformance interop interop-short interop-deps interop-zigbee2mqtt web-deps test-web load-web screenshots torture cluster-torture bridge-torture cells siege chaos stories homes bench bench-long bench-cluster bench-fleet bench-synced bench-client docs reference clean help

##@ Everyday work

## check formatting, lint and test; the default, to run before a commit
all: fmt-check lint test

## vet and test only the changed packages, in under a minute
check:
	@CGO_ENABLED=0 $(SHARED_ENV) tools/check.sh

## run the unit tests and each feature once; skip the long suites
## PACKAGES=./broker tests one package; TEST_FLAGS=-v passes flags to go test
test:
	$(call run-tests,$(COMPILER_GC),$(if $(filter file,$(origin PACKAGES)),$(call except,$(LONG_SUITES))))

## like test, with the long suites, all cases and new seeds; fail if a
## program is missing. EXCEPT=test/install skips a package
test-long:
	$(call run-tests,MYELINTEST_LONG=1,$(call except,$(EXCEPT)),-count=1)

## build the static binary bin/myelin
build:
	@echo 'Compiling Myelin. The first time, that takes some minutes.'
	$(BUILD) -ldflags '$(LDFLAGS)' -o bin/myelin ./cmd/myelin

## start a broker that monitors itself, and print a link to the web UI
## it listens on localhost:1883 and ws://localhost:8083/mqtt
run: build
	./bin/myelin serve --data bin/myelin-data --monitor-self --login-link

## start a demo home with simulated devices (see docs/tasks/home.md)
home: build
	$(BUILD) -o bin/home ./examples/home
	./bin/home

## format the Go code
fmt:
	gofmt -w .

fmt-check:
	@bad=$$(gofmt -l .); [ -z "$$bad" ] || { echo "not formatted, run make fmt:"; echo "$$bad"; exit 1; }

## run gofmt, vet, staticcheck, the dead code check and the web UI's linters
## LINT_SYSTEMS= vets for this operating system only, instead of three
lint:
	SHARED_FLAGS='$(SHARED_FLAGS)' tools/lint.sh

## regenerate the reference for settings, commands, API and metrics,
## the table of directories, and the field lists of type aliases
reference:
	CGO_ENABLED=0 $(TEST) ./test/architecture -run 'TestListOfParts|TestAliases' -rewrite
	CGO_ENABLED=0 $(TEST) ./internal/base/setting -run TestDocsOf -rewrite
	CGO_ENABLED=0 $(TEST) ./cmd/myelin ./test/parts -run 'TestDocs' -rewrite
	CGO_ENABLED=0 $(TEST) ./test/architecture -run TestFolderTable -rewrite

##@ More tests

## run the checks for a release; needs root and Debian on x86
## GROUP=machine runs one group of .ci/all
test-all:
	.ci/all $(GROUP)

# The race detector makes code five to ten times slower, so it gets only the packages whose code or tests start goroutines
# or a broker. GORACE keeps it from sleeping for a second at each exit, and from mapping pages for each large allocation.
CONCURRENT = $(GO) list -f '{{.Dir}}' $(PACKAGES) | while read -r dir; do \
	grep -qsE '^[[:space:]]*go [a-z(]|\.Go\(|background\.|broker\.New|inprocess\.' "$$dir"/*.go && echo "$$dir"; done

# These tests keep the processors busy. With more packages at once, the nodes of a cluster miss each other's heartbeats.
## test the concurrent code with the race detector; needs a C compiler
test-race: EXTRA_PACKAGES = 0
test-race:
	GORACE="atexit_sleep_ms=20 clear_shadow_mmap_threshold=67108864" $(TEST) -race -timeout 30m $$($(CONCURRENT))

## run each fuzz target for a minute; FUZZTIME=10s is shorter
fuzz:
	tools/fuzz.sh

## test the Kafka example, a separate module, against a simulated Kafka
test-kafka:
	cd examples/kafka && $(GO) vet ./... && $(GO) test -count=1 ./...

##@ Protocol and interoperability

PROGRAM = bin/myelin
CONFORMANCE = MYELIN_BIN=$(CURDIR)/$(PROGRAM) $(STATIC_GO) test -vet=off -tags conformance -count=1 -timeout 30m ./test/conformance
CONFORMANCE_RUNS = conformance-default conformance-goroutine conformance-websocket conformance-memory
.PHONY: $(CONFORMANCE_RUNS) conformance-386 conformance-cluster

## test each normative statement of MQTT against the binary, with both
## I/O drivers, over WebSocket, and with the memory store
conformance: build
	@$(MAKE) --no-print-directory -j1 $(CONFORMANCE_RUNS) # side by side they miss time limits
conformance-default:
	$(CONFORMANCE)
conformance-goroutine:
	$(CONFORMANCE) -serve "--io goroutine"
conformance-websocket:
	$(CONFORMANCE) -ws
conformance-memory:
	$(CONFORMANCE) -serve "--durability memory"

## run the conformance tests with clients spread over three nodes
conformance-cluster: build
	$(CONFORMANCE) -nodes 3 -parallel 16

## install the third-party clients and servers that the tests use
interop-deps:
	test/interop/deps.sh

## test with third-party clients and servers; needs interop-deps
interop: build
	cd test/interop && $(STATIC_GO) test -vet=off -count=1 -timeout 30m ./...

INTEROP_SHORT = ^Test(Mosquitto(QoS|Retained|Will.*|Resume|Shared|Properties|Request|TLS)|Paho.*|SinkTables|StoredSinkIntoPostgres)$$

## test with only Mosquitto's clients, Paho and PostgreSQL; needs interop-deps
interop-short: build
	cd test/interop && $(STATIC_GO) test -vet=off -count=1 -run '$(INTEROP_SHORT)' .

## run zigbee2mqtt without a radio, using the settings that ctl prints
## needs interop-deps and Node.js 22 or 24
interop-zigbee2mqtt: build
	npm --prefix test/interop/zigbee2mqtt ci --ignore-scripts --no-audit --no-fund --loglevel=error
	cd test/interop && $(GO) test -count=1 -run Zigbee2MQTT . -zigbee2mqtt

##@ Web UI

## install Node.js, Chromium and the web UI's lint and test packages
web-deps:
	web/deps.sh

## test the web UI in Chromium against the binary
## WEB_TESTS=test/now.test.js runs one file; FLEET=100000 uses a full fleet
test-web: build
	npm --prefix web test

## measure how busy the web UI keeps a browser with 100,000 sessions
## SESSIONS=2000 PERIOD=1 is shorter
load-web: build
	cd web && SESSIONS=$(or $(SESSIONS),100000) PERIOD=$(or $(PERIOD),30) node test/load.js

## regenerate the screenshots in docs/images
screenshots: build
	$(BUILD) -o bin/home ./examples/home
	cd web && node test/screenshots.js && node test/screenshot-now.js && node test/screenshot-home.js && node test/screenshot-device.js

##@ Fault injection

# This program obeys CLOCK_JUMPS. A build tag would compile nearly all packages again, while this only links them.
build-clockjump:
	$(BUILD) -ldflags '$(LDFLAGS) -X $(shell $(GO) list ./internal/base/clock).jumpsFrom=CLOCK_JUMPS' -o bin/myelin-clockjump ./cmd/myelin
	grep -q CLOCK_JUMPS bin/myelin-clockjump # the linker ignores -X for a variable that does not exist

## kill the broker 100 times under load, and account for every message
## TORTURE="-kills 5" is shorter; other modes are -users and -mosquitto
torture: build build-clockjump
	$(STATIC_GO) run ./test/torture $(TORTURE)

## inject faults into a cluster, and account for every message
## CLUSTER=-short, "-nodes 5 -duration 2h" or "-previous TAG"
cluster-torture: build build-clockjump
	$(STATIC_GO) run ./test/cluster $(CLUSTER)

## kill brokers and cut links 100 times in each of six bridge topologies
## needs interop-deps; KILLS=20 is shorter
bridge-torture: build
	cd test/interop && $(GO) test -count=1 -timeout 60m -v -parallel 6 -run "NetworksOfBridges|BridgeAfterKill" . -kills $(or $(KILLS),100)

## test deploy/cells with 20 kills and a one-minute outage of a cell, then
## measure its CPU and memory use; needs interop-deps
cells: build
	cd test/interop && $(GO) test -count=1 -timeout 60m -v -parallel 1 -run TestCells . \
		-cell-kills 20 -cell-outage 1m -cell-load 10s -cell-sessions 300000

## run a dozen attacks, and check that 100 normal clients are unaffected
## SIEGE=-short is shorter; SIEGE="-run TLS" selects attacks
siege:
	$(BUILD) -tags poison -o bin/myelin-poison ./cmd/myelin
	$(STATIC_GO) run ./test/siege -program bin/myelin-poison $(SIEGE)

## inject 1,000 connection faults into each chaos test of the Go client
## CHAOS=100 is shorter
chaos:
	MYELIN_CHAOS=$(or $(CHAOS),1000) $(GO) test -count=1 -timeout 20m -run 'Chaos|Killed' ./client

## run randomized scenarios, also with little memory and disk, or a failing
## auth service; 20 minutes each on the memory store, disk and three nodes
## STORIES="-for 1m", "-shape disk" or "-run Scarce"
stories:
	$(GO) test ./internal/monitor/alert -timeout 0 -run Invariants -seed $$(date +%s)000000 -for 5m
	MYELINTEST_LONG=1 $(GO) test -tags poison ./test/stories -v -timeout 0 -run 'Random|Scarce|Service' -summary -seed $$(date +%s)000000 -for 20m $(STORIES)

HOMES_TEST = MYELINTEST_LONG=1 $(STATIC_GO) test -vet=off -count=1 -timeout 0 -v -run 'TestHomes|TestRemovals' ./test/homes

## simulate 30 random homes for 45 days and two for 400, with a fast clock
## needs Linux on amd64; HOMES="-seed 7 -days 90" runs one home
homes:
	$(HOMES_TEST) $(or $(HOMES),-seeds 30)
	$(if $(HOMES),,$(HOMES_TEST) -seed 31 -seeds 2 -days 400)

## inject power, network and broker failures into the demo home, and check
## that it recovers
home-faults: build
	$(BUILD) -o bin/home ./examples/home
	./bin/home faults

##@ Platforms and packages

## run the integer overflow tests as 32-bit programs; needs Linux on x86
test-386:
	GOARCH=386 $(STATIC_GO) test -vet=off -run 'Overflow|TestValue|TestScenarioFaults|TestTimeOfKernel' \
		./client ./internal/core/store/disk ./internal/tools/load ./internal/tools/show ./internal/wire/live

## run the conformance tests against the 32-bit binary; needs Linux on x86
conformance-386: PROGRAM = bin/myelin-386
conformance-386: build-for-386
	$(CONFORMANCE)

# Side by side, these cases overload an emulated broker, which then refuses clients.
HEAVY_CASES = TestCases/case/^(bad-|integrity-|identifiers-wrap|many-connections|packet-size-limit|retain-hundred-thousand|subscribe-thousands)

conformance-qemu-%: PROGRAM = test/platforms/qemu-$*.sh
conformance-qemu-%:
	$(CONFORMANCE) -parallel 12 -skip '$(HEAVY_CASES)'
	$(CONFORMANCE) -parallel 1 -run '$(HEAVY_CASES)'

PLATFORM_TEST = $(STATIC_GO) test -tags platforms -count=1 -timeout 30m ./test/platforms

## test the quick start and conformance on ARMv6 and arm64, under qemu-user
test-arm: build-for-arm build-for-arm64
	test/platforms/deps.sh arm
	$(PLATFORM_TEST) -run ARM
	@$(MAKE) --no-print-directory -j2 conformance-qemu-arm conformance-qemu-arm64

## test the quick start and crash recovery of the Windows binary, under Wine
test-windows: build-for-windows-amd64
	test/platforms/deps.sh windows
	$(PLATFORM_TEST) -run Windows

## install and upgrade the Helm chart in a real API server; needs micromamba
test-chart: build
	test/platforms/deps.sh chart
	cd test/interop && $(STATIC_GO) test -vet=off -count=1 -run ChartInAPIServer . -kubernetes $(CURDIR)/bin/kubernetes

# The version sorts after the one that test/machine/files.sh gives to the last release.
## test the package and the image in a Debian VM, including power cuts
## needs root on x86; MACHINE=Upgrade runs one test
test-machine:
	tools/apt-install.sh qemu-system-x86 qemu-utils user-mode-linux gcc libc6-dev iproute2 mmdebstrap debian-archive-keyring e2fsprogs buildah ca-certificates
	DEB_COMPRESSION=none $(MAKE) --no-print-directory release PLATFORMS=linux/amd64 VERSION=v0.0.2
	CGO_ENABLED=0 $(SHARED_ENV) test/machine/files.sh
	$(STATIC_GO) test -tags machine -count=1 -timeout 4h -v -run '$(MACHINE)' ./test/machine $(MACHINE_FLAGS)

## test a million connections in that VM; needs 14 GiB of memory
test-million:
	@$(MAKE) --no-print-directory test-machine MACHINE=Crowd MACHINE_FLAGS='-connections 1000000'

##@ Benchmarks

## compare with other brokers, and update the results in the documentation
## BENCH="-run q0" runs a subset, and only prints the results
bench: build
	$(STATIC_GO) run ./test/bench/cmd $(or $(BENCH),-write)
	$(if $(BENCH),,$(STATIC_GO) run ./test/bench/cmd -loops -write)
	$(if $(BENCH),,$(STATIC_GO) run ./test/bench/cmd -users -write)

## measure millions of sessions, subscriptions and messages, TLS and the
## monitor, and update the results
bench-long: build
	$(STATIC_GO) run ./test/bench/cmd -long -brokers mosquitto,mochi -write

## compare one broker with three and five nodes, and update the results
bench-cluster: build
	$(STATIC_GO) run ./test/bench/cmd -clusters 1,3,5 -write

## kill the leader of three nodes with 30,000 devices, and update the results
bench-fleet: build
	$(STATIC_GO) run ./test/bench/cmd -devices 30000 -seconds 30 -write

## compare one and three nodes with RabbitMQ 4, and update the results
## needs RABBITMQ=/path/to/rabbitmq-server
bench-synced: build
	$(STATIC_GO) run ./test/bench/cmd -synced 1000 -write

## compare the Go client with Eclipse Paho
## COUNT=5 reports the best of five runs, instead of three
bench-client: build
	cd test/interop && $(GO) test -run '^$$' -bench 'BenchmarkClient|BenchmarkIdle' -benchtime 500ms -count $(or $(COUNT),3) -cpu 1 . | awk -f speed.awk

##@ Releases and other targets

# bin/myelin-arm for Linux, bin/myelin-darwin-arm64, and so on. Raspberry Pi OS calls ARMv6 armhf, and Debian's armhf runs
# that code, too.
build-for-%:
	GOOS=$(if $(findstring -,$*),$(subst -, GOARCH=,$*),linux GOARCH=$*) GOARM=6 \
		$(BUILD) -ldflags '$(LDFLAGS)' -o bin/myelin-$* ./cmd/myelin

## build bin/myelin-386 and bin/myelin-arm, for 32-bit x86 and ARM
build-32: build-for-386 build-for-arm

# The native program writes the man pages. The program for ARCH goes into the package.
ARCH ?= $(shell $(GO) env GOARCH)

## build the packages for Debian and Ubuntu in bin
## ARCH=arm64, arm or 386 builds for another architecture
deb: build build-for-$(ARCH)
	VERSION='$(VERSION)' ARCH=$(ARCH) packaging/deb.sh bin

PLATFORMS ?= linux/amd64 linux/arm64 linux/arm linux/386 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
IMAGE     ?= ghcr.io/myelin-mqtt/myelin

## build all release files in bin/release, without publishing them
## PLATFORMS=linux/arm64 builds one platform; IMAGE= skips the image
release: build $(addprefix build-for-,$(subst /,-,$(PLATFORMS:linux/%=%)))
	VERSION='$(VERSION)' IMAGE='$(IMAGE)' packaging/release.sh $(PLATFORMS)

## build the release twice, with a different umask, time zone and file
## system, and compare the checksums
release-check: release
	cp bin/release/SHA256SUMS bin/SHA256SUMS.first
	umask 077 && TZ=Asia/Tokyo TMPDIR=/dev/shm $(MAKE) --no-print-directory release
	diff bin/SHA256SUMS.first bin/release/SHA256SUMS

## run make reference, and regenerate the conformance table; takes minutes
docs: build reference
	$(CONFORMANCE) -table docs/reference/conformance.md

## remove the build output
clean:
	rm -rf bin

## show this list
help:
	@awk -f tools/help.awk Makefile
