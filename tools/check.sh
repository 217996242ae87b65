#!/usr/bin/env bash
# Checks a small change in under a minute: the format, the rules of the architecture, and vet and tests of the changed
# packages, without the race detector. `make` checks everything.
set -euo pipefail
cd "$(dirname "$0")/.."

files=$(git diff --name-only --diff-filter=d HEAD; git ls-files --others --exclude-standard)
if [ -z "$files" ]; then
	files=$(git diff --name-only --diff-filter=d HEAD~1)
	echo "nothing has changed since the last commit: checking that one"
fi
go_files=$(grep '\.go$' <<<"$files" || true)
bad=$([ -z "$go_files" ] || gofmt -l $go_files)
[ -z "$bad" ] || { echo "not formatted, run make fmt:"; echo "$bad"; exit 1; }
packages=$(xargs -r -n1 dirname <<<"$go_files" | grep -v '^test/interop\|^test/bench/mochi\|/testdata\|^tools' | sort -u | sed 's|^|./|' || true)
[ -z "$packages" ] || go vet $packages
go test -ldflags '-s -w' -vet=off ./test/architecture $packages
