# shellcheck shell=bash
# What the scripts run and all share. Each step is a Make target.
set -euo pipefail
cd "$(dirname "$0")/.."
# The steps compile the module several times, for other systems and build tags. None reads the debugging data.
# Without the paths, the build cache also serves other checkouts.
GOFLAGS="$(go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false"
export GOFLAGS

# step ARGUMENT... runs make, and prints how long it took.
step() {
	local start=$SECONDS status=0
	echo "::: make $*"
	make "$@" || status=$?
	echo "::: make $* took $((SECONDS - start)) s"
	return $status
}

# empty_module_cache lets the next step find what a fresh machine has: no module. The usual module cache serves as the
# first proxy, which saves downloads.
empty_module_cache() {
	GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
	GOMODCACHE="${XDG_CACHE_HOME:-$HOME/.cache}/myelin-ci/modules"
	export GOPROXY GOMODCACHE
	go clean -modcache
}

# start_background ARGUMENT... starts a step that uses only the processor time that the next steps leave while they wait.
start_background() {
	background_log=$(mktemp)
	background_step=$*
	set -m # gives the step a process group, which the trap can end
	nice -n 19 make -k "$@" </dev/null >"$background_log" 2>&1 &
	background=$!
	set +m
	trap '[ -z "$background" ] || kill -- -"$background" 2>/dev/null || true; rm -f "$background_log"' EXIT
}

# finish_background waits for that step, and prints its output.
finish_background() {
	local start=$SECONDS status=0
	echo "::: make $background_step"
	wait "$background" || status=$?
	background=
	cat "$background_log"
	echo "::: make $background_step took $((SECONDS - start)) s more"
	return $status
}
