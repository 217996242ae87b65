
# What a page expects before its first command. One without a function gets first_broker. A function named after is
# called after each command of myelin.

# The real Makefile runs, with programs that the test has built. .ci/run begins with the real `make test`.
page_README() {
	mkdir bin
	ln -s "$PROGRAM" bin/myelin
	ln -s /proc/$$/fd/5 bin/home
	bin/myelin() { if [ "$1" = sub ]; then "$PROGRAM" "$@" -W 30; else myelin "$@"; fi; }
	make() {
		local real=(env make --file "$REPOSITORY/Makefile" GO=true "$1")
		if [ "$1" = test ]; then
			"${real[@]}" --dry-run >/dev/null
			return
		fi
		"${real[@]}" --dry-run | grep -e '-o bin/myelin ' >/dev/null # a fresh clone has no program yet
		stop_broker
		setsid "${real[@]}" >"/mnt/logs/make-$1" 2>&1 &
		broker=$!
		until grep -qs '#code=' "/mnt/logs/make-$1"; do
			kill -0 "$broker"
			sleep 0.05
		done
	}
	# Like Ctrl-C, this ends make and all that make has started.
	stop_broker() {
		[ -n "$broker" ] || return 0
		kill -- -"$broker"
		wait "$broker" || true
		eventually sh -c '! curl -s http://127.0.0.1:8090/healthz'
		broker=
	}
}

page_first-device() { :; }

page_commands() {
	first_broker
	/usr/bin/python3 -c 'import paho.mqtt'
}

page_fleet() {
	destination 8000
	echo http://127.0.0.1:8000/alerts >ntfy-url
	secrets db-password
	after() {
		case "$*" in
		"ctl message publish "*) "$PROGRAM" ctl message outcomes --client sensor-1 --json | grep '"waiting"' ;;
		"ctl message withdraw "*) "$PROGRAM" ctl message outcomes --client sensor-1 --json | grep '"withdrawn"' ;;
		esac
	}
}

# test/machine follows this page with the real package and the real Docker.
page_install() {
	mkdir packaging
	tar() { :; }
}

# test/machine follows this page with the real service.
page_service() {
	first_broker
	mkdir -p /mnt/lib/myelin myelin-backup-monday
}

page_home-assistant() {
	secrets /mnt/supervisor.token
	check() { check_settings "$1" --auth-http-token-file /mnt/supervisor.token; }
}

page_from-emqx() {
	first_broker
	secrets emqx-password service-secret
}

page_from-mosquitto() {
	mkdir /mnt/{etc,lib}/mosquitto /mnt/etc/myelin
	cp "$REPOSITORY/internal/mosquitto/mosquittodb/testdata/2.0.11.db" /mnt/lib/mosquitto/mosquitto.db
	echo '{"clients": [{"username": "lamp"}]}' >/mnt/etc/mosquitto/users.json
	cat >/mnt/etc/mosquitto/mosquitto.conf <<-END
		listener 1883
		plugin /usr/lib/mosquitto_dynamic_security.so
		plugin_opt_config_file /mnt/etc/mosquitto/users.json
	END
	export MYELIN_DATA=/mnt/lib/myelin
	systemctl() { [ "$1" != start ] || serve serve --config /mnt/etc/myelin/myelin.yaml; }
}

page_alerts() {
	first_broker
	destination 8000
	echo http://127.0.0.1:8000/alerts >ntfy-url
	secrets mail-password
	export SLACK_URL=https://hooks.example/1
	check() { check_monitor "$1"; }
}

page_api() {
	first_broker
	device sensor-7
	device lamp-1
	"$PROGRAM" ctl user add lamp-2 --kind app >/dev/null
}

page_authentication() {
	certificates server.crt
	secrets service.token
	exec <<<... # the password
}

page_authorization() { echo 'rules: [{allow: both, topics: a}]' >rules.yaml; }

page_bridges() { certificates plant-7.pem; }

page_client() {
	certificates server.crt
	secrets password
	echo 21.5 >readings.txt
	export SSL_CERT_FILE=ca.crt
	myelin serve --listen tcp://localhost:1883 --listen tcp://localhost:1884 --listen tls://localhost:8883 \
		--tls-cert server.crt --tls-key server.key
	after() { [[ " $* " != *" --serve "* ]] || eventually "$PROGRAM" rr -t calc/add -m '0 0' -W 1; }
}

page_cluster() {
	ln -s "$HOME/myelin-data" /mnt/lib/myelin
	"$PROGRAM" init --key ecdsa >/dev/null
	export MYELIN_CLUSTER_NAME=node1
	after() { [ "$1" != serve ] || join_two_nodes; }
}

join_two_nodes() {
	for i in 2 3; do
		start serve --config myelin.yaml --data "node$i" --cluster-name "node$i" --listen "tls://:889$i" --http-listen off \
			--cluster-listen "127.0.0.1:788$((i + 2))" --join 127.0.0.1:7883,127.0.0.1:7884,127.0.0.1:7885 --cluster-secret-file cluster.secret
	done
	eventually command curl -sf http://127.0.0.1:8090/readyz
}

page_devices() {
	first_broker
	device lamp
	"$PROGRAM" ctl user add zigbee --kind zigbee2mqtt >/dev/null
	reports freezer tele/freezer/SENSOR '{"DS18B20": {"Temperature": -18}}'
	reports door home/door '{"contact": true}'
}

page_encryption() { myelin serve; }

page_forwards() {
	first_broker
	destination 8086
	"$PROGRAM" ctl forward add db --kind influxdb --address http://localhost:8086 --database home --topics 'home/#' >/dev/null
	"$PROGRAM" ctl pub -t zigbee2mqtt/hall -m 21.5 -r -q 1
}

page_history() {
	first_broker
	"$PROGRAM" ctl pub -t zigbee2mqtt/attic -m 21.5 -q 1
}

page_leaf() { secrets leaf.password; }

page_metrics() {
	first_broker
	echo 'probes: [{name: broker, target: "mqtt://localhost"}]' >monitor.yaml
	start monitor --config monitor.yaml
	eventually command curl -sf http://127.0.0.1:8091/healthz
}

page_monitoring() {
	first_broker
	after() {
		case "$*" in
		"serve "*)
			start rr -u monitor --password-file password -t heater/get --serve 'echo "{\"temperature\": 21}"'
			eventually "$PROGRAM" ctl probe run heater
			eventually "$PROGRAM" ctl probe run broker
			;;
		"monitor --config cellar.yaml")
			eventually "$PROGRAM" ctl probe run broker --data cellar-data
			kill "${endless[-1]}" && wait "${endless[-1]}" && unset 'endless[-1]' # the agent needs its port
			;;
		esac
	}
}

page_sinks() {
	first_broker
	secrets influx-token
	export DB_PASSWORD=secret HOOK_URL=https://hooks.example/1
}

page_store() {
	first_broker
	device sensor-7
	unzip() { python3 -m zipfile --test "$@"; }
	after() { [ "$1" != serve ] || export MYELIN_DATA=/mnt/backup/monday; }
}

page_tls() {
	first_broker
	after() { [ "$1" != ctl ] || cd /mnt/srv; }
}

page_wire() {
	first_broker
	ip link add eth0 type veth peer name eth1
	ip link set eth0 up
	observe ctl tap --pcapng >home.pcapng
	ssh() { cat home.pcapng; }
}

page_messages() {
	first_broker
	after() {
		[ "$1 $2" != "ctl sub" ] || "$PROGRAM" "$@" -W 30 | grep -E '^21.5 myelin-user:hall myelin-client:hall-1 myelin-received:[0-9]{13}$'
	}
}
