name: Myelin
slug: myelin
version: local
description: MQTT broker with TLS, a user for each device, and a web page
url: https://github.com/myelin-mqtt/myelin
arch: [aarch64, amd64]
startup: system
services: ["mqtt:provide"]
discovery: [mqtt]
supervisor_api_tcp: true # the broker reaches the Supervisor over TCP, with a token
auth_api: true # to check the users of Home Assistant
map: ["app_config:rw", "ssl:ro"]
timeout: 20 # a stop may take 13 s
backup: cold # a copy of the files of a running store may be inconsistent
ports: {1883/tcp: 1883, 8883/tcp: 8883, 8884/tcp: 8884, 8090/tcp: 8090}
ports_description: {1883/tcp: MQTT without TLS, 8883/tcp: MQTT with TLS, 8884/tcp: MQTT over WebSocket with TLS, 8090/tcp: Web page}
webui: https://[HOST]:[PORT:8090]
options: {address: null}
schema: {address: str}
