# The guest runs this script at each boot. The kernel's command line sets SCENARIO, FUNCTION, and BOOTED_AT, the right
# time of the boot. The working folder lasts from one boot to the next.
set -eEu
export TERM=dumb # no colours, and no pager
cd /root
out=/run/out.log

report() {
	echo "--- the last output:"
	tail -n 30 $out || true
	echo "--- the journal:"
	journalctl --boot --unit myelin --unit docker --lines 50 --output cat --no-pager
	echo "--- failed: $1"
	local frame=0
	while caller $frame; do frame=$((frame + 1)); done
}
trap 'report "$BASH_COMMAND" >&2' ERR

# says PATTERN COMMAND... runs a command that must succeed and print a text. Its output stays in $out.
says() {
	"${@:2}" >$out 2>&1 && grep -q -e "$1" $out
}

# omits PATTERN COMMAND... runs a command that must succeed and not print a text.
omits() {
	"${@:2}" >$out 2>&1 && ! grep -q -e "$1" $out
}

# refuses PATTERN COMMAND... runs a command that must fail and print a text.
refuses() {
	! "${@:2}" >$out 2>&1 && grep -q -e "$1" $out
}

# eventually COMMAND... repeats a command until it succeeds.
eventually() {
	for _ in {1..30}; do
		"$@" && return
		sleep 2
	done
	false
}

journal() { journalctl --boot --unit myelin --output cat --no-pager; }
property() { systemctl show --value --property "$1" myelin; }
ada() { setpriv --reuid ada --regid ada --clear-groups env HOME=/home/ada "$@"; }

# The devices live in the network namespace "lan", so the broker sees them as another machine.
lan() { ip netns exec lan "$@"; }
ip netns add lan
ip link add eth0 type veth peer name eth0 netns lan
lan ip address add 192.168.1.50/24 dev eth0
lan ip link set eth0 up

# network ADDRESS gives the machine an address in place of its last one, as a router does.
network() {
	address=$1
	ip address flush dev eth0
	ip address add "$address/24" dev eth0
	ip link set eth0 up
	eventually says 'state UP' ip link show eth0
}

install_package() { sudo apt install --yes /test/bin/myelin_*.deb </dev/null; }

# add_user NAME KIND keeps the settings that the broker prints for a device.
add_user() {
	sudo myelin ctl user add "$1" --kind "$2" --json >"/root/$1.json"
	jq -er .ca "/root/$1.json" >/root/myelin-ca.pem
}

# device NAME pub|sub FLAG... runs Mosquitto's client with these settings. A later flag overrides a setting.
device() {
	local host port password
	read -r host port password < <(jq -r '"\(.host) \(.port) \(.password)"' "/root/$1.json")
	lan "mosquitto_$2" -h "$host" -p "$port" -u "$1" -P "$password" --cafile /root/myelin-ca.pem -V 5 -q 1 "${@:3}"
}

# devices FLAG... runs the program test/machine/devices as the user hass.
devices() {
	PASSWORD=$(jq -r .password hass.json) SSL_CERT_FILE=myelin-ca.pem lan /test/devices -server "mqtts://$address:8883" "$@"
}

# set_up_home installs the package, and adds the users lamp and hass.
set_up_home() {
	network 192.168.1.10
	install_package
	sudo myelin init --service
	add_user lamp tasmota
	add_user hass home-assistant
}

# leave_messages TEXT stores a retained state of the lamp, and a command in the queue of its session.
leave_messages() {
	device lamp pub -t stat/lamp/POWER -m "state $1" -r
	device lamp sub -t cmnd/lamp/POWER -c -i lamp -E
	device hass pub -t cmnd/lamp/POWER -m "command $1"
}

# find_messages TEXT receives both messages. Mosquitto's client may end before it has acknowledged the command, so the
# last line ends the session.
find_messages() {
	says "^state $1$" device hass sub -t stat/lamp/POWER -C 1 -W 120
	says "^command $1$" device lamp sub -t cmnd/lamp/POWER -c -i lamp -C 1 -W 120
	device lamp sub -t cmnd/lamp/POWER -i lamp -E
}

# shellcheck source=/dev/null
. "/test/$SCENARIO.sh"
"$FUNCTION"
printf '\nthe scenario has passed\n'
