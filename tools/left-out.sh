#!/bin/sh
# `make test-rest` starts each test program through this script. It runs only the tests that MYELINTEST_LEFT_OUT lists
# for the package in the working directory. If the list has none, or has *, it runs all tests.
set -eu
package=$(${GO:-go} list -find .)
tests=$(awk -v package="$package" '$1 == package { print $2 }' "$MYELINTEST_LEFT_OUT")
case $tests in
'' | *'*'*) exec "$@" ;;
*) exec "$@" -test.run "^($(echo "$tests" | sort -u | paste -sd'|' -))\$" ;;
esac
