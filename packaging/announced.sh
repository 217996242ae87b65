#!/bin/sh
# announced.sh TAG checks that the documents are ready for a release. Each download contains them.
set -eu
cd "$(dirname "$0")/.."
version=${1:?usage: announced.sh TAG}
version=${version#v}
version=${version%%-*}

status=0
heading=$(grep -m 1 '^## ' CHANGELOG.md)
if [ "$heading" != "## $version" ]; then
	echo "CHANGELOG.md: the first section is \"$heading\"; call it \"## $version\"" >&2
	status=1
fi
for document in README.md docs/start/install.md; do
	if grep -q 'no downloads yet' "$document"; then
		echo "$document: replace \"no downloads yet\" with a link to the downloads" >&2
		status=1
	fi
done
exit $status
