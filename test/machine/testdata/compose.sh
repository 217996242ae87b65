# The image and the Compose file of a release, by docs/start/install.md.

compose() {
	network 192.168.1.10
	# The guest reaches no registry, and Docker loads an OCI archive only into the image store of containerd.
	echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json
	systemctl start docker
	cp /test/compose.yaml .
	image=$(sed -n 's/^ *image: //p' compose.yaml)
	ctr --namespace moby images import --base-name "${image%:*}" /test/image.tar

	refuses 'address under which devices reach' docker compose up -d
	echo BROKER_HOST=192.168.1.10 >.env
	docker compose up -d
	eventually says "https://$address:8090/#code=" docker compose logs
	says "https://$address:8090/#code=" docker compose exec myelin /myelin ctl open
	docker compose exec myelin /myelin ctl user add lamp --kind tasmota --json >lamp.json
	docker compose exec myelin /myelin ctl user add hass --kind home-assistant --json >hass.json
	jq -er .ca lamp.json >myelin-ca.pem
	leave_messages first
	omits 'level=\(WARN\|ERROR\)' docker compose logs

	# The other published ports answer, too.
	says '<title>' lan curl -fsS --cacert myelin-ca.pem "https://$address:8090/"
	refuses 'Connection Refused' lan mosquitto_pub -h "$address" -t a -m b
	PASSWORD=$(jq -r .password hass.json) SSL_CERT_FILE=myelin-ca.pem lan /test/devices -server "wss://$address:8884/mqtt" -readings 1

	docker compose stop
	says '^0$' docker inspect --format '{{.State.ExitCode}}' myelin-myelin-1
	sudo tar -cf backup.tar -C "$(docker volume inspect -f '{{.Mountpoint}}' myelin_data)" .
	docker compose start
	eventually device hass pub -t a -m b
	find_messages first

	# A new container finds the volume.
	leave_messages second
	docker compose down
	docker compose up -d
	eventually device hass pub -t a -m b
	find_messages second
	docker compose down -v
	omits myelin_data docker volume ls

	docker compose create
	sudo tar -xf backup.tar -C "$(docker volume inspect -f '{{.Mountpoint}}' myelin_data)"
	docker compose start
	eventually device hass pub -t a -m b
	find_messages first

	docker compose down
	without_compose
}

# The commands of `docker run`, on the volume that Compose has left and on new ones.
without_compose() {
	# A new container finds the configuration in the volume.
	docker run -d --name again -p 1883:1883 -p 8883:8883 -v myelin_data:/data -e MYELIN_TLS_NAMES="$address" "$image"
	eventually says '^state first$' device hass sub -t stat/lamp/POWER -C 1 -W 120
	refuses 'Connection Refused' lan mosquitto_pub -h "$address" -t a -m b
	docker stop again
	refuses 'serve --config myelin.yaml' docker run --network none -v myelin_data:/data "$image" serve

	# Without any arguments, the login link leads to the published port.
	docker run -d --name bare -p 1883:1883 -p 8090:8090 "$image"
	eventually says 'https://127.0.0.1:8090/#code=' docker logs bare
	docker exec bare /myelin ctl user add lamp --json | jq -er .ca >bare-ca.pem
	says '<title>' curl -fsS --cacert bare-ca.pem https://127.0.0.1:8090/
	refuses 'Connection Refused' lan mosquitto_pub -h "$address" -t a -m b
	docker stop bare

	docker run -d --name open -p 1883:1883 "$image" serve --insecure
	eventually lan mosquitto_pub -h "$address" -t a -m b -q 1
	docker stop open

	mkdir data
	refuses 'user 65532.*chown' docker run --network none -v ./data:/data "$image"
}
