# The functions with which a page of the manual runs. Any command that fails ends it.
set -eE -o pipefail
trap 'echo "FAILED: $BASH_COMMAND" >&2; tail -n 5 /mnt/logs/* >&2' ERR

endless=() # the commands that run until they are stopped
broker=

# begin prepares the machine for a page.
begin() {
	ip link set lo up
	exec 3<"$PROGRAM" 4<"$REPOSITORY" 5<"${HOME_PROGRAM:-/dev/null}" # they may lie below /mnt
	mount -t tmpfs none /mnt
	PROGRAM=/proc/$$/fd/3 REPOSITORY=/proc/$$/fd/4
	mkdir -p /mnt/{home,logs,backup,srv,lib,etc}
	touch /mnt/logs/none
	export HOME=/mnt/home
	cd
	if declare -F "page_$1" >/dev/null; then "page_$1"; else first_broker; fi
	echo "the page begins"
}

# finish fails if an endless command has ended with an error.
finish() {
	for pid in "${endless[@]}"; do
		kill -0 "$pid" 2>/dev/null || wait "$pid"
	done
}

first_broker() {
	"$PROGRAM" init --key ecdsa >/dev/null
	myelin serve --init
}

myelin() {
	case " $* " in
	*" --service "*) parses "$@" ;; # test/install runs it
	" serve "*) serve "$@" ;;
	" ctl tap "* | " ctl trace "*) observe "$@" ;;
	" bench "* | *" --latency "*) briefly "$@" ;;
	*" --check "* | " monitor export "*) "$PROGRAM" "$@" ;;
	" sub "* | " ctl sub "* | " monitor "* | *" --watch "* | *" --serve "* | " inspect"*" -i "*) start "$@" ;;
	*) "$PROGRAM" "$@" ;;
	esac
	if declare -F after >/dev/null; then after "$@"; fi
}

# parses checks the flags of a command without running it.
parses() {
	"$PROGRAM" "$@" --help >/dev/null
}

start() {
	parses "$@"
	"$PROGRAM" "$@" >"/mnt/logs/$1-${#endless[@]}" 2>&1 &
	endless+=($!)
}

stop_broker() {
	if [ -n "$broker" ]; then
		kill "$broker"
		wait "$broker"
	fi
	broker=
}

# serve replaces the broker, and waits until the new one answers.
serve() {
	stop_broker
	"$PROGRAM" "$@" >/mnt/logs/broker 2>&1 &
	broker=$!
	local question=readyz
	[[ " $* " != *" --join "* ]] || question=healthz # it waits for its peers
	until command curl -sf "http://127.0.0.1:8090/$question" >/dev/null; do
		kill -0 "$broker"
		sleep 0.05
	done
}

# observe publishes messages until a short tap or trace has ended.
observe() {
	(while "$PROGRAM" ctl pub -t home/kitchen -m 21.5; do sleep 0.1; done) >/dev/null 2>&1 &
	"$PROGRAM" "$@" --period 1s
	kill $!
}

briefly() {
	if [ "$1" = bench ]; then
		"$PROGRAM" "$@" --warm-up 0s --count 10 --duration 1m --rate 100 --rounds 1
	else
		"$PROGRAM" "$@" --count 3
	fi
}

# check checks a block of YAML with the command for its kind.
check() {
	case $(grep -vm1 '^#' "$1") in
	scrape_configs:* | secret:*) ;; # of Prometheus and Helm
	"- "*) "$PROGRAM" ctl role set checked --file "$1" --dry-run ;;
	roles:*) "$PROGRAM" config check --authorization-policy "$1" ;;
	location:* | defaults:* | probes:* | status:* | agents:* | notify:* | alerts:* | maintenance:*) check_monitor "$1" ;;
	*) check_settings "$1" ;;
	esac
}

# check_settings checks a block that names its file by itself, and any other as a part of the generated file.
check_settings() {
	local file=$1
	if [[ $file == block* ]]; then
		[ -e /mnt/generated.yaml ] || "$PROGRAM" init --key ecdsa --config /mnt/generated.yaml >/dev/null
		python3 "$REPOSITORY/test/manual/testdata/paste.py" /mnt/generated.yaml "$file" >pasted.yaml
		file=pasted.yaml
	fi
	"$PROGRAM" config check "$file" "${@:2}"
}

# check_monitor checks a file with a location as that of another machine, and any other as that of the broker.
check_monitor() {
	if grep -q '^location:' "$1"; then
		sed -i -E 's/(broker|hub)\.example/localhost/' "$1"
		"$PROGRAM" monitor --config "$1" --check
	else
		"$PROGRAM" config check --monitor-self --monitor-config "$1"
	fi
}

sudo() { "$@"; }

curl() { command curl --fail --silent --show-error "$@"; }

# These need another machine. The tests of the package, of Compose and of the chart run what they would start.
make() { :; }
go() { :; }
apt() { :; }
helm() { :; }
systemctl() { :; }
docker() { in_container "$@"; }
kubectl() { in_container "$@"; }
wireshark() { cat >/dev/null; }

in_container() {
	while [ $# -gt 0 ] && [ "$1" != /myelin ] && [ "$1 $2" != "myelin serve" ]; do shift; done
	[ $# = 0 ] || parses "${@:2}"
}

# certificates writes an authority, and a certificate with each of the names.
certificates() {
	local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90)
	"${new[@]}" -subj /CN=authority -keyout ca.key -out ca.crt 2>/dev/null
	for name; do
		"${new[@]}" -subj /CN=localhost -addext subjectAltName=DNS:localhost -CA ca.crt -CAkey ca.key \
			-keyout "${name%.*}.key" -out "$name" 2>/dev/null
	done
}

secrets() {
	for name; do (umask 077 && echo secret >"$name"); done
}

# device adds a user, and a durable session with a client identifier of the same name.
device() {
	"$PROGRAM" ctl user add "$1" --kind app >/dev/null
	"$PROGRAM" ctl subscription add "$1" 'home/#' --create --user "$1" >/dev/null
}

# reports NAME TOPIC PAYLOAD adds a user that publishes a message, and waits until the device has a value from it.
reports() {
	local password
	password=$("$PROGRAM" ctl user add "$1" --kind app --plain --json | jq -r .password)
	"$PROGRAM" pub -u "$1" -P "$password" -i "$1" -t "$2" -m "$3" -q 1
	eventually sh -c "$PROGRAM ctl device timeline $1 | grep -F $2"
}

# eventually repeats a command until it succeeds.
eventually() {
	until "$@" >/dev/null 2>&1; do sleep 0.05; done
}

# destination starts an HTTP server on a port that accepts everything.
destination() {
	python3 -c '
import http.server, sys
class Accept(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(204)
        self.end_headers()
    do_GET = do_POST
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Accept).serve_forever()' "$1" 2>/dev/null &
	eventually command curl -sf "http://127.0.0.1:$1"
}
