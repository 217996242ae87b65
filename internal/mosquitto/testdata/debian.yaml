# Converted from debian.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://localhost:1883
data: /var/lib/myelin # debian.conf:4
limits:
  max_inflight: 20
  max_packet_size: 2000000
  receive_maximum: 20
  topic_alias_maximum: 10
  topic_alias_outbound: 0
log:
  connections: true
  file: /var/log/myelin/myelin.log # debian.conf:5
bridges:
  - name: "cloud" # bridge.conf:1
    url: ["mqtts://mqtt.example.org:8883"] # bridge.conf:2
    ca: ["/etc/ssl/certs/ca-certificates.crt"] # bridge.conf:4
    client_id: "pi.cloud" # bridge.conf:1
    expect_session: true # bridge.conf:1
    state_topic: "$SYS/broker/connection/pi.cloud/state"
    username: "site-7" # bridge.conf:5
    password: {file: "cloud-password"} # bridge.conf:6
    bridge_flag: false # bridge.conf:7
    keep_alive: 60s
    out:
      - {local: "home/sensors/#", remote: "site-7/sensors/#", qos: 1} # bridge.conf:3

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
#
# debian.conf:2: pid_file /run/mosquitto/mosquitto.pid
#     Myelin writes no such file: adapt scripts that read it, for example to `systemctl reload myelin`
#
# debian.conf:3: persistence true
#     `myelin store import /var/lib/mosquitto/mosquitto.db --config NEW-FILE` imports the retained messages, sessions and queues
#
# bridge.conf:1: connection cloud
#     `client_id` is pi.cloud, as in Mosquitto on this machine. Change it if Mosquitto runs on another one or in a container
#
# bridge.conf:6: remote_password ...
#     write it to the file cloud-password next to the configuration, or use --output to do this for you
