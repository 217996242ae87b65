#!/bin/sh
# Runs the broker, and gives Home Assistant and the other add-ons a login each. Tests set ADDON_ROOT and SUPERVISOR_URL.
set -eu
data=${ADDON_ROOT:-}/data
export MYELIN_CONFIG="${ADDON_ROOT:-}/config/myelin.yaml" MYELIN_DATA="$data/myelin"
MYELIN_TLS_NAMES=$(jq -er .address "$data/options.json")
export MYELIN_TLS_NAMES
export MYELIN_LIMITS_MAX_SUBSCRIPTIONS=100000 # Home Assistant subscribes to the topics of each entity
# Without the Supervisor's API, the broker still serves its own users. It needs a token file that is not empty.
SUPERVISOR_TOKEN=${SUPERVISOR_TOKEN:-none}

# supervisor METHOD PATH [CURL_OPTION...] calls the Supervisor's API.
supervisor() {
	method=$1 path=$2
	shift 2
	curl --silent --show-error --fail --max-time 30 --request "$method" --header "Authorization: Bearer $SUPERVISOR_TOKEN" \
		--header 'Content-Type: application/json' "$@" "${SUPERVISOR_URL:-http://supervisor}$path"
}

# login USER creates the user if there is none, and prints how it connects. The broker shows a password only once,
# so a file keeps it.
login() (
	umask 077
	file=$data/$1.json
	if myelin ctl user add "$1" --kind home-assistant --plain --json >"$file.new" 2>/dev/null; then
		mv "$file.new" "$file"
	elif [ ! -s "$file" ]; then
		myelin ctl user password "$1" --json >"$file.new" && mv "$file.new" "$file" || exit
	fi
	rm -f "$file.new"
	# The Supervisor accepts only 3.1 and 3.1.1 for a service. Home Assistant moves to MQTT 5 by itself.
	jq -e --arg host "$host" '{host: $host, port: 1883, ssl: false, protocol: "3.1.1", username: .user, password}' "$file"
)

# await_supervisor waits for up to five minutes while the Supervisor answers 400, as it does during its start.
await_supervisor() {
	for _ in $(seq 300); do
		[ "$(supervisor GET /addons/self/info --output /dev/null --write-out '%{http_code}' 2>/dev/null)" = 400 ] || break
		sleep 1
	done
}

announce() {
	await_supervisor
	host=$(supervisor GET /addons/self/info | jq -er .data.hostname) && [ -n "$host" ] || return
	core=$(login home-assistant) && addons=$(login add-ons) || return
	printf '{"service": "mqtt", "config": %s}' "$core" | supervisor POST /discovery --data @- >/dev/null || return
	supervisor DELETE /services/mqtt >/dev/null 2>&1 || true # the entry of the last start, if there is one
	printf %s "$addons" | supervisor POST /services/mqtt --data @- >/dev/null
}

# configure writes the first configuration. An existing one stays as it is, so an update lets no new users in.
configure() {
	rm -f "$MYELIN_CONFIG.new"
	myelin init --config "$MYELIN_CONFIG.new" >/dev/null
	cat >>"$MYELIN_CONFIG.new" <<END

# The users of Home Assistant may log in, too: with or without TLS, and for all topics.
authentication: {methods: [identity, http]}
auth_http:
  url: ${SUPERVISOR_URL:-http://supervisor}/auth
  protocol: home-assistant
  token_file: $data/supervisor.token
END
	sync "$MYELIN_CONFIG.new"
	mv "$MYELIN_CONFIG.new" "$MYELIN_CONFIG"
}

(umask 077 && printf %s "$SUPERVISOR_TOKEN" >"$data/supervisor.token") # each start has another one
[ -e "$MYELIN_CONFIG" ] || configure

# await_broker waits until the broker answers. It fails if the broker ends first.
await_broker() {
	until myelin ctl broker stats >/dev/null 2>&1; do
		kill -0 "$broker" 2>/dev/null || return
		sleep 0.2
	done
}

# stop ends the broker, if it runs, and then the add-on.
stop() {
	[ -n "$broker" ] || exit 0
	kill "$broker" 2>/dev/null || true
	status=0
	wait "$broker" || status=$?
	exit "$status"
}

broker=
served=
trap stop TERM INT

# The Supervisor restarts an add-on only if the user has switched its watchdog on, so this script restarts the broker.
# A failure of the first start ends the add-on, so that Home Assistant shows a wrong configuration as an error.
while true; do
	myelin serve --init &
	broker=$!
	if await_broker; then
		served=yes
		# Devices need the broker even if the Supervisor fails.
		if announce; then
			echo "Home Assistant and the other add-ons have their logins."
		else
			echo "Home Assistant and the other add-ons did not get their logins. Restart this add-on to try again." >&2
		fi
	fi
	status=0
	wait "$broker" || status=$?
	broker=
	[ "$status" -ne 0 ] && [ -n "$served" ] || exit "$status"
	echo "The broker has ended with exit code $status, and starts again." >&2
	sleep 3
done
