#!/bin/sh
# Prints the Debian version for what `git describe --tags --always --dirty` says. It increases with every commit:
#   v1.2.0-rc1    1.2.0~rc1               a release candidate is older than the release
#   v1.2.0        1.2.0
#   v1.2.0-3-gabc 1.2.0+3.gabc            three commits later
#   abc           0.0.0+git250.abc        no tag yet: 250 is the number of commits
set -eu
described=${1:-}
case $described in
v[0-9]*.* | [0-9]*.*)
	# What git has appended follows a +. Any other suffix of the tag marks a pre-release, as in semantic versioning.
	echo "$described" | sed -E -e 's/^v//' -e 's/-([0-9]+-g[0-9a-f]+(-dirty)?|dirty)$/+\1/' -e 's/^([0-9.]+)-/\1~/' -e 's/-/./g'
	;;
*)
	if [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = true ]; then
		echo "debversion: this clone has only some of the commits, so the version is too low; \`git fetch --unshallow\` gets the others" >&2
	fi
	echo "0.0.0+git$(git rev-list --count HEAD 2>/dev/null || echo 0).$(echo "${described:-unknown}" | sed 's/-/./g')"
	;;
esac
