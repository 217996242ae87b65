#!/usr/bin/env bash
# Runs all static checks. It continues after a failure, so that one run reports every problem.
set -uo pipefail
cd "$(dirname "$0")/.."

go=${GO:-go}
export GOGC=${GOGC:-200} # the analyzers spend much of their time collecting garbage
failed=0
check() {
	echo "lint: $*"
	"$@" || { failed=1; echo "lint: failed: $*" >&2; }
}

formatted() {
	local bad
	bad=$(gofmt -l .)
	[ -z "$bad" ] || { echo "$bad"; return 1; }
}

# Types, style and format of the page. Work on Go code alone needs no Node.js.
page() {
	if [ -x web/node_modules/.bin/tsc ]; then
		npm --prefix web run --silent lint
	else
		echo "lint: left out web: its checks are not installed, run make web-deps"
		[ -z "${MYELINTEST_LONG:-}" ]
	fi
}

# With the flags of `make test`, the checks for this machine find the packages and their tests compiled.
here() { CGO_ENABLED=0 GOFLAGS="$("$go" env GOFLAGS) ${SHARED_FLAGS:-}" "$@"; }

check formatted
check page
check here "$go" vet ./...
# The tests and checks that are built only with a tag.
check here "$go" vet -tags conformance,machine,platforms ./test/...
check here "$go" vet -tags poison ./internal/core/transport
check here env GOOS=linux GOARCH=amd64 "$go" vet -tags warp ./test/homes/warp
# The code must also build for other systems. Vetting only the build tags is a cheap way to check all types. The full vet is
# only needed for packages with system-specific files.
unoptimized="-gcflags=$("$go" list -m)/...=-dwarf=false -N -l" # the code never runs, and compiles faster so
for system in ${LINT_SYSTEMS-darwin windows}; do
	there="env GOOS=$system CGO_ENABLED=0 $go"
	check $there vet "$unoptimized" -buildtags ./...
	check $there vet "$unoptimized" $($there list -f '{{if .IgnoredGoFiles}}{{.ImportPath}}{{end}}' ./...)
done
# Other modules of this repository.
for mod in test/interop test/bench/mochi; do
	check here env -C $mod "$go" vet ./...
done
check here "$(here "$go" tool -n -modfile=tools/go.mod staticcheck)" -checks inherit,ST1005,ST1016,ST1020 -tags machine,platforms ./...
# Finds code that neither the program nor a test calls.
dead=$(here "$go" tool -modfile=tools/go.mod deadcode -test ./...) || failed=1
if [ -n "$dead" ]; then
	echo "$dead"
	echo "lint: failed: deadcode found functions that nothing calls" >&2
	failed=1
fi
exit $failed
