# Converted from plugins.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://:1883 # plugins.conf:12
    authentication: [password_file]
  - url: tcp://127.0.0.1:1884 # plugins.conf:15
    authentication: [password_file, anonymous]
data: /var/lib/myelin # plugins.conf:2
authentication:
  password_file: DIR/users # plugins.conf:9
authorization:
  format: mosquitto # plugins.conf:7
  policy: DIR/rules # plugins.conf:7
  subscribe: filter # plugins.conf:7
limits:
  max_inflight: 20
  max_packet_size: 2000000
  max_session_expiry: 90s # plugins.conf:3
  receive_maximum: 20
  topic_alias_maximum: 5 # plugins.conf:14
  topic_alias_outbound: 0
log:
  connections: true

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
#
# plugins.conf:4: global_plugin /usr/lib/mosquitto_persist_sqlite.so
#     Myelin stores sessions and messages itself, in `data`. `myelin store import` does not read SQLite, so it starts without the old ones
#
# plugins.conf:5: plugin_opt_sync ...
#     it is not translated: `data` decides where Myelin stores data, and `durability` when
#
# plugins.conf:7: plugin_opt_acl_file ...
#     DIR/rules does not exist, and Myelin does not start without it
#
# plugins.conf:9: plugin_opt_password_file ...
#     DIR/users does not exist, and Myelin does not start without it. Is it a path in a container? Then import again with --root and the directory that holds the container's files, or change the path
#
# plugins.conf:10: plugin_load spare
#     it has no effect, because no `plugin_use` line names it
#
# plugins.conf:15: listener 1884 127.0.0.1
#     other listeners check passwords, so a client that sends a user name needs the right password here, too
#
# plugins.conf:18: protocol http_api
#     the listener on port 9883 is left out: Myelin has its own API and web UI, on `http.listen` (docs/tasks/api.md)
