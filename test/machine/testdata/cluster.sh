# TestCluster runs this script in place of systemd on three guests, and cuts their power. NODE is 1, 2 or 3.
set -eu
cd /root

# add_ledger prints the password of a new user, once.
add_ledger() {
	[ ! -e ledger.json ] || return 0
	until /test/myelin ctl user add ledger --kind home-assistant --json >ledger.json 2>/dev/null; do sleep 3; done
	sync
	echo "password $(jq -r .password ledger.json)"
}

mount -t proc proc /proc
ip -batch - <<END
address add 192.168.7.$NODE/24 dev vec0
link set lo up
link set vec0 up
END
echo "node$NODE" >/proc/sys/kernel/hostname
if [ ! -e cluster.secret ]; then
	printf '192.168.7.%s node%s\n' 1 1 2 2 3 3 >>/etc/hosts
	install -m 600 /test/cluster.secret .
	sync
fi
find . -path '*/_js_/S-*' -name '*.blk' -printf 'log-file %f\n'
[ "$NODE" != 1 ] || add_ledger &
/test/myelin serve --init --cluster-listen :7883 --join node1:7883,node2:7883,node3:7883 --cluster-secret-file cluster.secret \
	--http-open health 2>&1 | cat
