name: Myelin
slug: myelin
version: local
description: MQTT broker with TLS, a user for each device, and a web page
url: https://github.com/myelin-mqtt/myelin
arch: [aarch64, amd64]
startup: system
services: ["mqtt:provide"]
discovery: [mqtt]
map: ["addon_config:rw"]
backup: cold # a copy of the files of a running store may be inconsistent
ports: {1883/tcp: 1883, 8883/tcp: 8883, 8090/tcp: 8090}
ports_description: {1883/tcp: MQTT without TLS, 8883/tcp: MQTT with TLS, 8090/tcp: Web page}
webui: https://[HOST]:[PORT:8090]
options: {address: null}
schema: {address: str}
