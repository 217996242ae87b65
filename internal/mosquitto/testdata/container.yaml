# Converted from container.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://:1883 # container.conf:9
  - url: ws://:9001/* # container.conf:14
authentication:
  methods: [password_file]
  password_file: /mosquitto/config/passwd # container.conf:11
authorization:
  format: mosquitto # container.conf:12
  policy: /mosquitto/config/acl # container.conf:12
  subscribe: filter # container.conf:12
limits:
  max_inflight: 20
  max_packet_size: 2000000
  max_payload_size: 4096 # container.conf:7
  max_will_size: 4096 # container.conf:7
  receive_maximum: 20
  topic_alias_maximum: 10
  topic_alias_outbound: 0
log:
  connections: true
  level: warn # container.conf:5

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
#
# container.conf:1: persistence true
#     `myelin store import /mosquitto/data/mosquitto.db --config NEW-FILE` imports the retained messages, sessions and queues
#
# container.conf:2: persistence_location /mosquitto/data/
#     the folder does not exist: the data goes to myelin-data, next to the new file. Set `data` to change this
#
# container.conf:3: log_dest stdout
#     the log goes to standard error: systemd keeps it (`journalctl -u myelin`), or the shell (`2>> myelin.log`)
#
# container.conf:6: protocol mqtt
#     it has no effect, because no `listener` comes before it in its file
#
# container.conf:11: password_file /mosquitto/config/passwd
#     /mosquitto/config/passwd does not exist, and Myelin does not start without it. Is it a path in a container? Then import again with --root and the directory that holds the container's files, or change the path
#
# container.conf:12: acl_file /mosquitto/config/acl
#     /mosquitto/config/acl does not exist, and Myelin does not start without it
