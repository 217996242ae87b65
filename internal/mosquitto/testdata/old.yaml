# Converted from old.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://192.0.2.7:1884 # old.conf:3
    access: {max_connections: 500}
allow_unauthenticated: true # old.conf:2
limits:
  max_inflight: 65535 # old.conf:7
  max_packet_size: 2000000
  max_payload_size: 4096 # old.conf:8
  max_will_size: 4096 # old.conf:8
  receive_maximum: 65535 # old.conf:7
  topic_alias_maximum: 10
  topic_alias_outbound: 0
log:
  connections: true
queue:
  max_messages: 0 # old.conf:6
  policy: drop_new

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
