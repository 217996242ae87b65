# Every step that CI runs is a target here. Run `make` before a commit.

GO       ?= go
# The packages with the longest tests start first, so that no processor is idle at the end.
PACKAGES ?= ./test/... ./broker ./cmd/... ./internal/server/... ./...

# The dependency cockroachdb/swiss does not compile with Go 1.28 or later. Only then is another toolchain downloaded.
GO_MINOR := $(shell $(GO) env GOVERSION 2>/dev/null | sed -n 's/.*go1\.\([0-9]*\).*/\1/p')
ifeq ($(shell [ 0$(GO_MINOR) -ge 28 ] && echo unsupported),unsupported)
export GOTOOLCHAIN := go1.26.8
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

.DEFAULT_GOAL := all
.PHONY: all check build build-32 deb release release-check run home home-faults test test-long test-all test-machine test-million test-arm test-windows test-chart test-race test-kafka test-386 fuzz fmt fmt-check lint conformance interop interop-deps interop-zigbee2mqtt web-deps test-web load-web screenshots torture cluster-torture bridge-torture cells siege chaos stories homes bench bench-long bench-cluster bench-fleet bench-synced bench-client docs reference clean help

all: fmt-check lint test ## check the format, lint and test; run it before a commit

check: ## vet and test the changed packages, in under a minute
	@CGO_ENABLED=0 $(SHARED_ENV) tools/check.sh

build: ## bin/myelin, static
	@echo 'Compiling Myelin. The first time, that takes some minutes.'
	$(BUILD) -ldflags '$(LDFLAGS)' -o bin/myelin ./cmd/myelin

# bin/myelin-arm for Linux, bin/myelin-darwin-arm64, and so on. Raspberry Pi OS calls ARMv6 armhf, and Debian's armhf runs
# that code, too.
build-for-%:
	GOOS=$(if $(findstring -,$*),$(subst -, GOARCH=,$*),linux GOARCH=$*) GOARM=6 \
		$(BUILD) -ldflags '$(LDFLAGS)' -o bin/myelin-$* ./cmd/myelin

build-32: build-for-386 build-for-arm ## bin/myelin-386 and bin/myelin-arm, for 32-bit x86 and ARM

# The native program writes the man pages. The program for ARCH goes into the package.
ARCH ?= $(shell $(GO) env GOARCH)

deb: build build-for-$(ARCH) ## packages for Debian and Ubuntu in bin (ARCH=arm64, arm or 386 for another machine)
	VERSION='$(VERSION)' ARCH=$(ARCH) packaging/deb.sh bin

PLATFORMS ?= linux/amd64 linux/arm64 linux/arm linux/386 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
IMAGE     ?= ghcr.io/myelin-mqtt/myelin

release: build $(addprefix build-for-,$(subst /,-,$(PLATFORMS:linux/%=%))) ## all downloads in bin/release; publishes nothing (PLATFORMS=linux/arm64 for one, IMAGE= for no image)
	VERSION='$(VERSION)' IMAGE='$(IMAGE)' packaging/release.sh $(PLATFORMS)

release-check: release ## make the release again with another umask, time zone and file system, and compare the checksums
	cp bin/release/SHA256SUMS bin/SHA256SUMS.first
	umask 077 && TZ=Asia/Tokyo TMPDIR=/dev/shm $(MAKE) --no-print-directory release
	diff bin/SHA256SUMS.first bin/release/SHA256SUMS

run: build ## build, then serve MQTT on localhost:1883 and WebSocket on localhost:8083/mqtt, monitor both, and print a link to the web page
	./bin/myelin serve --data bin/myelin-data --monitor-self --login-link

home: build ## a home full of devices, with the broker, its monitor and the web page, see docs/tasks/home.md
	$(BUILD) -o bin/home ./examples/home
	./bin/home

home-faults: build ## pull plugs, cut lines and kill the broker of such a home, and check that it recovers
	$(BUILD) -o bin/home ./examples/home
	./bin/home faults

# `make lint` vets the tests. Many of them mostly wait, so more packages run at once than there are processors.
EXTRA_PACKAGES = 3
TEST = $(SHARED_GO) test -ldflags '-s -w' -toolexec 'env $(COMPILER_GC)' -vet=off -p $$(($$(getconf _NPROCESSORS_ONLN) + $(EXTRA_PACKAGES)))

# These suites test the whole program at length, or the tools of other targets. `make test` does not even compile them.
LONG_SUITES = test/(bench|cluster|diskfull|homes|incidents|install|manual|neighbours|program|released|siege|stories|torture)

# $(call run-tests,VARIABLES,PATTERN) tests the packages, except those in the folders that match the pattern.
define run-tests
@began=$$(date +%s); result=passed; \
packages=$$($(GO) list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(PACKAGES)) && \
CGO_ENABLED=0 $1 $(TEST) -timeout 30m $$(echo "$$packages" $(if $2,| grep -vE '/$2(/|$$)')) || result=FAILED; \
echo "The tests have $$result, in $$(($$(date +%s) - began)) seconds."; \
[ $$result = passed ]
endef

test: ## the logic of each package, and the real program once through each part; of many similar cases a sample
	$(call run-tests,$(COMPILER_GC),$(if $(filter file,$(origin PACKAGES)),$(LONG_SUITES)))

test-long: ## all tests with all cases; a missing program is an error (EXCEPT=test/install to leave a package out)
	$(call run-tests,MYELINTEST_LONG=1,$(EXCEPT))

test-all: ## all checks, as before a release; needs root and Debian on x86 (GROUP=machine for one group of .ci/all)
	.ci/all $(GROUP)

# The race detector makes code five to ten times slower, so it gets only the packages whose code or tests start goroutines
# or a broker. GORACE keeps it from sleeping for a second at each exit, and from mapping pages for each large allocation.
CONCURRENT = $(GO) list -f '{{.Dir}}' $(PACKAGES) | while read -r dir; do \
	grep -qsE '^[[:space:]]*go [a-z(]|\.Go\(|background\.|broker\.New|inprocess\.' "$$dir"/*.go && echo "$$dir"; done

# These tests keep the processors busy. With more packages at once, the nodes of a cluster miss each other's heartbeats.
test-race: EXTRA_PACKAGES = 0
test-race: ## the tests of concurrent code with the race detector; needs a C compiler
	GORACE="atexit_sleep_ms=20 clear_shadow_mmap_threshold=67108864" $(TEST) -race -timeout 30m $$($(CONCURRENT))

test-kafka: ## the example that writes to Kafka, a module of its own, against a simulated Kafka
	cd examples/kafka && $(GO) vet ./... && $(GO) test -count=1 ./...

test-386: ## the tests of numbers that overflow on 32 bits, as 32-bit programs; needs Linux on x86
	GOARCH=386 $(STATIC_GO) test -vet=off -run 'Overflow|TestValue|TestScenarioFaults|TestTimeOfKernel' \
		./client ./internal/core/store/disk ./internal/tools/load ./internal/tools/show ./internal/wire/live

# The version sorts after the one that test/machine/files.sh gives to the last release.
test-machine: ## the package and the image in a Debian guest, with power cuts; needs root on x86 (MACHINE=Upgrade for one test)
	tools/apt-install.sh qemu-system-x86 qemu-utils user-mode-linux gcc libc6-dev iproute2 mmdebstrap debian-archive-keyring e2fsprogs buildah ca-certificates
	DEB_COMPRESSION=none $(MAKE) --no-print-directory release PLATFORMS=linux/amd64 VERSION=v0.0.2
	CGO_ENABLED=0 $(SHARED_ENV) test/machine/files.sh
	$(STATIC_GO) test -tags machine -count=1 -timeout 4h -v -run '$(MACHINE)' ./test/machine $(MACHINE_FLAGS)

test-million: ## a million connections in that guest; needs 14 GiB
	@$(MAKE) --no-print-directory test-machine MACHINE=Crowd MACHINE_FLAGS='-connections 1000000'

PLATFORM_TEST = $(STATIC_GO) test -tags platforms -count=1 -timeout 30m ./test/platforms

test-arm: build-for-arm build-for-arm64 ## the first device and conformance on ARMv6 and arm64, with qemu-user
	test/platforms/deps.sh arm
	$(PLATFORM_TEST) -run ARM
	@$(MAKE) --no-print-directory -j2 conformance-qemu-arm conformance-qemu-arm64

test-windows: build-for-windows-amd64 ## the first device and a kill, with the Windows program under Wine
	test/platforms/deps.sh windows
	$(PLATFORM_TEST) -run Windows

test-chart: build ## install and upgrade the Helm chart in a real API server; needs micromamba
	test/platforms/deps.sh chart
	cd test/interop && $(STATIC_GO) test -vet=off -count=1 -run ChartInAPIServer . -kubernetes $(CURDIR)/bin/kubernetes

fuzz: ## each fuzz target for a minute (FUZZTIME=10s for less)
	tools/fuzz.sh

fmt: ## format the code
	gofmt -w .

fmt-check:
	@bad=$$(gofmt -l .); [ -z "$$bad" ] || { echo "not formatted, run make fmt:"; echo "$$bad"; exit 1; }

lint: ## gofmt, vet for three systems and each build tag, staticcheck, unreachable code, and the page (LINT_SYSTEMS= for this system only)
	SHARED_FLAGS='$(SHARED_FLAGS)' tools/lint.sh

PROGRAM = bin/myelin
CONFORMANCE = MYELIN_BIN=$(CURDIR)/$(PROGRAM) $(STATIC_GO) test -tags conformance -count=1 -timeout 30m ./test/conformance
CONFORMANCE_RUNS = conformance-default conformance-goroutine conformance-websocket conformance-memory
.PHONY: $(CONFORMANCE_RUNS) conformance-386 conformance-cluster

conformance: build ## one case for each normative statement, against the real program: both drivers, WebSocket, and without a disk
	@$(MAKE) --no-print-directory -j1 $(CONFORMANCE_RUNS) # side by side they miss time limits
conformance-default:
	$(CONFORMANCE)
conformance-goroutine:
	$(CONFORMANCE) -serve "--io goroutine"
conformance-websocket:
	$(CONFORMANCE) -ws
conformance-memory:
	$(CONFORMANCE) -serve "--durability memory"

conformance-386: PROGRAM = bin/myelin-386
conformance-386: build-for-386 ## the same cases against the 32-bit program; needs Linux on x86
	$(CONFORMANCE)

# Side by side, these cases overload an emulated broker, which then refuses clients.
HEAVY_CASES = TestCases/case/^(bad-|integrity-|identifiers-wrap|many-connections|packet-size-limit|retain-hundred-thousand|subscribe-thousands)

conformance-qemu-%: PROGRAM = test/platforms/qemu-$*.sh
conformance-qemu-%:
	$(CONFORMANCE) -parallel 12 -skip '$(HEAVY_CASES)'
	$(CONFORMANCE) -parallel 1 -run '$(HEAVY_CASES)'

conformance-cluster: build ## the same cases, with their clients spread over three nodes
	$(CONFORMANCE) -nodes 3 -parallel 16

interop-deps: ## install third-party clients, for make interop
	test/interop/deps.sh

interop: build ## test the program with third-party clients
	cd test/interop && $(STATIC_GO) test -vet=off -count=1 -timeout 30m ./...

interop-zigbee2mqtt: build ## run zigbee2mqtt, without a radio, with the settings that ctl prints; needs interop-deps and Node.js 22 or 24
	npm --prefix test/interop/zigbee2mqtt ci --ignore-scripts --no-audit --no-fund --loglevel=error
	cd test/interop && $(GO) test -count=1 -run Zigbee2MQTT . -zigbee2mqtt

web-deps: ## install Node.js, Chromium and the packages that check and test the page
	web/deps.sh

test-web: build ## test the page in Chromium, against the real program (WEB_TESTS=test/now.test.js for one file, FLEET=100000 for a fleet of full size)
	npm --prefix web test

load-web: build ## measure how long the page keeps a browser busy with 100,000 sessions (SESSIONS=2000 PERIOD=1 for less)
	cd web && SESSIONS=$(or $(SESSIONS),100000) PERIOD=$(or $(PERIOD),30) node test/load.js

screenshots: build ## write the pictures in docs/images
	$(BUILD) -o bin/home ./examples/home
	cd web && node test/screenshots.js && node test/screenshot-now.js && node test/screenshot-home.js && node test/screenshot-device.js

torture: build ## kill the program a hundred times under load and other trouble, and account for every message (TORTURE="-kills 5", -users or -mosquitto)
	$(BUILD) -tags clockjump -o bin/myelin-clockjump ./cmd/myelin
	$(STATIC_GO) run ./test/torture $(TORTURE)

bridge-torture: build ## kill brokers and cut lines in six networks of bridges, a hundred times each (KILLS=20 for less); needs interop-deps
	cd test/interop && $(GO) test -count=1 -timeout 60m -v -parallel 6 -run "NetworksOfBridges|BridgeAfterKill" . -kills $(or $(KILLS),100)

cells: build ## run deploy/cells through twenty kills and a minute without a cell, then measure its CPU and memory; needs interop-deps
	cd test/interop && $(GO) test -count=1 -timeout 60m -v -parallel 1 -run TestCells . \
		-cell-kills 20 -cell-outage 1m -cell-load 10s -cell-sessions 300000

cluster-torture: build ## run a cluster through faults, and account for every message (CLUSTER=-short, "-nodes 5 -duration 2h", or "-previous TAG")
	$(BUILD) -tags clockjump -o bin/myelin-clockjump ./cmd/myelin
	$(STATIC_GO) run ./test/cluster $(CLUSTER)

siege: ## attack the program in a dozen ways beside a hundred clients that must notice nothing (SIEGE="-short", or "-run TLS")
	$(BUILD) -tags poison -o bin/myelin-poison ./cmd/myelin
	$(STATIC_GO) run ./test/siege -program bin/myelin-poison $(SIEGE)

chaos: ## a thousand faults in each test that breaks a client's connections (CHAOS=100 for less)
	MYELIN_CHAOS=$(or $(CHAOS),1000) $(GO) test -count=1 -timeout 20m -run 'Chaos|Killed' ./client

stories: ## tell new random stories, also with scarce room and with a failing login service, for twenty minutes each on memory, disk and three nodes (STORIES="-for 1m", "-shape disk" or "-run Scarce")
	MYELINTEST_LONG=1 $(GO) test -tags poison ./test/stories -v -timeout 0 -run 'Random|Scarce|Service' -summary -seed $$(date +%s)000000 -for 20m $(STORIES)

HOMES_TEST = MYELINTEST_LONG=1 $(STATIC_GO) test -vet=off -count=1 -timeout 0 -v -run TestHomes ./test/homes

homes: ## thirty random homes for 45 days and two for 400, with a clock that jumps; needs Linux on amd64 (HOMES="-seed 7 -days 90" for one)
	$(HOMES_TEST) $(or $(HOMES),-seeds 30)
	$(if $(HOMES),,$(HOMES_TEST) -seed 31 -seeds 2 -days 400)

bench: build ## compare with other brokers, and write the figures of the documents (BENCH="-run q0" for a part, on the screen only)
	$(STATIC_GO) run ./test/bench/cmd $(or $(BENCH),-write)
	$(if $(BENCH),,$(STATIC_GO) run ./test/bench/cmd -users -write)

bench-long: build ## the same for the long measurements: millions of sessions, subscriptions and messages, TLS, the monitor
	$(STATIC_GO) run ./test/bench/cmd -long -brokers mosquitto,mochi -write

bench-cluster: build ## compare one broker with three and five nodes, and write the figures
	$(STATIC_GO) run ./test/bench/cmd -clusters 1,3,5 -write

bench-fleet: build ## connect 30,000 devices to three nodes, kill the leader, and write the figures
	$(STATIC_GO) run ./test/bench/cmd -devices 30000 -seconds 30 -write

bench-synced: build ## compare one and three nodes with RabbitMQ 4, and write the figures (RABBITMQ=/path/to/rabbitmq-server)
	$(STATIC_GO) run ./test/bench/cmd -synced 1000 -write

bench-client: build ## compare the client library with Eclipse Paho's (COUNT=5 for more runs, of which the best counts)
	cd test/interop && $(GO) test -run '^$$' -bench 'BenchmarkClient|BenchmarkIdle' -benchtime 500ms -count $(or $(COUNT),3) -cpu 1 . | awk -f speed.awk

docs: build reference ## regenerate the references, including the result of the conformance suite, which takes minutes
	$(CONFORMANCE) -table docs/reference/conformance.md

reference: ## the quick part of docs: the references of settings, commands, API and metrics, the table of folders, and the fields of aliases
	CGO_ENABLED=0 $(TEST) ./test/architecture -run 'TestListOfParts|TestAliases' -rewrite
	CGO_ENABLED=0 $(TEST) ./internal/base/setting -run TestDocsOf -rewrite
	CGO_ENABLED=0 $(TEST) ./cmd/myelin ./test/parts -run 'TestDocs' -rewrite
	CGO_ENABLED=0 $(TEST) ./test/architecture -run TestFolderTable -rewrite

clean: ## remove the build output
	rm -rf bin

help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "make %-13s %s\n", $$1, $$2}' Makefile
