# Converted from tls.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://localhost:1883 # tls.conf:8
    authentication: [anonymous]
  - url: tls://:8883 # tls.conf:9
    authentication: [certificate]
    tls:
      cert: DIR/certs/server.crt
      key: DIR/certs/server.key
      chain: DIR/certs/ca.crt
      min_version: "1.3"
      client_ca: DIR/certs/ca.crt
      client_certs: required
      crl: DIR/certs/revoked.crl
      username_from: cn
  - url: wss://:8884/* # tls.conf:18
    authentication: [anonymous]
    tls:
      cert: DIR/certs/server.crt
      key: DIR/certs/server.key
durability: memory # tls.conf:1
limits:
  max_inflight: 20
  max_keep_alive: 600s # tls.conf:2
  max_packet_size: 2000000
  max_session_expiry: 336h # tls.conf:6
  receive_maximum: 20
  topic_alias_maximum: 10
  topic_alias_outbound: 0
log:
  connections: true
queue:
  qos0: true # tls.conf:3
retain:
  enabled: false # tls.conf:4
sys:
  interval: 0 # tls.conf:5

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
#
# tls.conf:8: listener 1883 localhost
#     other listeners check user names, so a client that sends one is refused here
#
# tls.conf:10: cafile certs/ca.crt
#     DIR/certs/ca.crt does not exist, and Myelin does not start without it
#
# tls.conf:11: certfile certs/server.crt
#     DIR/certs/server.crt does not exist, and Myelin does not start without it. Is it a path in a container? Then import again with --root and the directory that holds the container's files, or change the path
#
# tls.conf:12: keyfile certs/server.key
#     DIR/certs/server.key does not exist, and Myelin does not start without it
#
# tls.conf:13: crlfile certs/revoked.crl
#     DIR/certs/revoked.crl does not exist, and Myelin does not start without it
#
# tls.conf:17: ciphers HIGH
#     Go chooses the ciphers; none of them is weak
#
# tls.conf:18: listener 8884
#     other listeners check user names, so a client that sends one is refused here
