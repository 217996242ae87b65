#!/bin/sh
# Runs one node at the address 127.0.CELL.NODE, which Linux has without any setup.
set -eu
[ $# -eq 2 ] || { echo "usage: node.sh CELL NODE, each from 1 to 3" >&2; exit 2; }
cd "$(dirname "$0")"

address=127.0.$1.$2
exec myelin serve --config "cell$1.yaml" --data "cell$1-node$2" --cluster-name "node$2" \
	--listen "tcp://$address:1883" --http-listen "$address:8090" --cluster-listen "$address:7883"
