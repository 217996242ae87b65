#!/bin/sh
# files.sh prepares bin/machine: a link to the guest, a library for User-mode Linux, and the disk that the guest mounts
# on /test. The disk has the scenarios, the package, the image and the Compose file of bin/release, and the package of
# the last release.
set -eu
cd "$(dirname "$0")/../.."
released=929f621f

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

old=${XDG_CACHE_HOME:-$HOME/.cache}/myelin-ci/myelin-$released.deb
if [ ! -e "$old" ]; then
	git clone --quiet --shared --no-checkout . "$work/source"
	git -C "$work/source" checkout --quiet --detach $released
	DEB_COMPRESSION=none make -C "$work/source" deb ARCH=amd64 VERSION=v0.0.1
	mkdir -p "${old%/*}"
	mv "$work"/source/bin/myelin_*.deb "$old"
fi

files=$work/files
mkdir -p "$files/bin" "$files/released" bin/machine
cp test/machine/testdata/*.sh bin/release/compose.yaml "$files"
cp bin/release/myelin_*_amd64.deb "$files/bin"
cp bin/release/myelin_*_image.tar "$files/image.tar"
cp "$old" "$files/released"
cp bin/myelin "$files"
bin/myelin cluster secret "$files/cluster.secret"
GOARCH=amd64 go build -tags machine -o "$files" ./test/machine/devices ./test/machine/crowd
rm -f bin/machine/files
mke2fs -q -t ext4 -d "$files" bin/machine/files 400M >/dev/null

cc -O2 -Wall -shared -fPIC -o bin/machine/xstate.so test/machine/testdata/xstate.c -ldl

guest=$(test/machine/guest.sh)
ln -sfn "$guest" bin/machine/guest
