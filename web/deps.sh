#!/bin/sh
# Installs what checks and tests the page: Node.js, npm, Chromium, unzip and a scanner of QR codes (Debian or
# Ubuntu), and the packages of package.json. It may be run again at any time, and asks nothing.
# The program itself needs none of it.
set -eu
cd "$(dirname "$0")"

root=
[ "$(id -u)" -eq 0 ] || root="sudo -n"

missing=
command -v node >/dev/null || missing="$missing nodejs"
command -v npm >/dev/null || missing="$missing npm"
command -v chromium >/dev/null || missing="$missing chromium"
command -v unzip >/dev/null || missing="$missing unzip"
command -v zbarimg >/dev/null || missing="$missing zbar-tools"
if [ -n "$missing" ]; then
	command -v apt-get >/dev/null || {
		echo "deps.sh: these programs are missing and there is no apt-get to install them:$missing" >&2
		exit 1
	}
	$root env DEBIAN_FRONTEND=noninteractive apt-get update -q
	# shellcheck disable=SC2086 # a list of words
	$root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends $missing
fi

# npm ci starts from nothing each time; it is not needed if what is there fits the lock file.
if ! cmp -s package-lock.json node_modules/.installed-lock; then
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
	cp package-lock.json node_modules/.installed-lock
fi
