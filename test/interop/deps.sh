#!/bin/sh
# Installs what the interop tests need: Mosquitto's broker and tools, Prometheus, Alertmanager, PostgreSQL, InfluxDB,
# VictoriaMetrics, HAProxy, nginx, Avahi, OpenSSL, tshark, BearSSL, mbedTLS, Python and MQTT libraries (Debian or
# Ubuntu), Helm, the npm client, Node-RED, the Go modules. It may be run again, asks nothing, and leaves no service
# running.
set -eu
cd "$(dirname "$0")"

root=
[ "$(id -u)" -eq 0 ] || root="sudo -n"

missing=
command -v mosquitto >/dev/null || [ -x /usr/sbin/mosquitto ] || missing="$missing mosquitto"
command -v mosquitto_rr >/dev/null || missing="$missing mosquitto-clients"
command -v node >/dev/null || missing="$missing nodejs"
command -v npm >/dev/null || missing="$missing npm"
command -v promtool >/dev/null || missing="$missing prometheus"
command -v prometheus-alertmanager >/dev/null || missing="$missing prometheus-alertmanager"
ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || missing="$missing postgresql"
command -v influxd >/dev/null || missing="$missing influxdb"
command -v victoria-metrics >/dev/null || missing="$missing victoria-metrics"
command -v haproxy >/dev/null || [ -x /usr/sbin/haproxy ] || missing="$missing haproxy"
command -v nginx >/dev/null || [ -x /usr/sbin/nginx ] || missing="$missing nginx"
# Without libnss-mdns, which it only recommends, Avahi does not change how this machine resolves names.
[ -x /usr/sbin/avahi-daemon ] || missing="$missing avahi-daemon"
command -v openssl >/dev/null || missing="$missing openssl"
command -v tshark >/dev/null || missing="$missing tshark"
command -v cc >/dev/null || missing="$missing gcc"
echo '#include <bearssl.h>' | cc -E - >/dev/null 2>&1 || missing="$missing libc6-dev libbearssl-dev"
echo '#include <mbedtls/ssl.h>' | cc -E - >/dev/null 2>&1 || missing="$missing libmbedtls-dev"
command -v python3 >/dev/null || missing="$missing python3"
/usr/bin/python3 -c "import jinja2" 2>/dev/null || missing="$missing python3-jinja2"
# For TestLibraries.
/usr/bin/python3 -c "import paho.mqtt" 2>/dev/null || missing="$missing python3-paho-mqtt"
/usr/bin/python3 -c "import asyncio_mqtt" 2>/dev/null || missing="$missing python3-asyncio-mqtt"
echo '#include <MQTTClient.h>' | cc -E - >/dev/null 2>&1 || missing="$missing libpaho-mqtt-dev"
echo '#include <mosquitto.h>' | cc -E - >/dev/null 2>&1 || missing="$missing libmosquitto-dev"
# For the test of the Home Assistant add-on.
command -v curl >/dev/null || missing="$missing curl"
command -v jq >/dev/null || missing="$missing jq"
# For test/cluster.
if [ "$(uname)" = Linux ]; then
	command -v ip >/dev/null || missing="$missing iproute2"
	command -v strace >/dev/null || missing="$missing strace"
fi
# For the tests that make namespaces, or pass sockets to the program.
if [ "$(uname)" = Linux ]; then
	command -v unshare >/dev/null || missing="$missing util-linux"
	command -v mount >/dev/null || missing="$missing mount"
	command -v systemd-socket-activate >/dev/null || missing="$missing systemd"
fi
if [ -n "$missing" ]; then
	command -v apt-get >/dev/null || {
		echo "deps.sh: these programs are missing and there is no apt-get to install them:$missing" >&2
		exit 1
	}
	# RUNLEVEL=1 keeps the package's script from starting the service where there is no systemd.
	$root env DEBIAN_FRONTEND=noninteractive apt-get update -q
	# shellcheck disable=SC2086 # a list of words
	$root env DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -q -y --no-install-recommends $missing
	for service in mosquitto prometheus prometheus-alertmanager postgresql influxdb victoria-metrics haproxy nginx avahi-daemon; do
		case "$missing " in *" $service "*) ;; *) continue ;; esac
		if [ -d /run/systemd/system ]; then
			[ "$service" != avahi-daemon ] || $root systemctl disable --now avahi-daemon.socket
			$root systemctl disable --now "$service.service"
		elif [ -x "/etc/init.d/$service" ]; then
			$root "/etc/init.d/$service" stop >/dev/null 2>&1 || true
		fi
	done
fi

# Debian has no Helm. Compiling it takes minutes, so a ready-made one comes first.
helm=$(cd ../.. && pwd)/bin/helm
if ! command -v helm >/dev/null && [ ! -x "$helm/bin/helm" ]; then
	{ command -v micromamba >/dev/null && micromamba create -q -y -p "$helm" -c conda-forge kubernetes-helm; } ||
		GOBIN="$helm/bin" go install helm.sh/helm/v4/cmd/helm@v4.2.0
fi

# npm ci starts from nothing each time; it is not needed if what is there fits the lock file.
for folder in js node-red; do
	if ! cmp -s $folder/package-lock.json $folder/node_modules/.interop-lock; then
		(cd $folder && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error)
		cp $folder/package-lock.json $folder/node_modules/.interop-lock
	fi
done

go mod download
