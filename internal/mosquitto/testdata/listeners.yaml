# Converted from listeners.conf by `myelin config import`.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.
# Limits without a line number are Mosquitto's defaults.

listeners:
  - url: tcp://127.0.0.1:1883 # listeners.conf:5
    authentication: [password_file, anonymous]
    access: {max_connections: 500}
  - url: tcp://:1884 # listeners.conf:9
    authentication: [password_file]
  - url: unix:///run/mosquitto.sock # listeners.conf:35
    authentication: [password_file, anonymous]
  - url: tcp://:1892 # listeners.conf:38
    authentication: [password_file]
allow_empty_client_id: false # listeners.conf:37
authentication:
  password_file: DIR/users # listeners.conf:39
authorization:
  format: mosquitto # listeners.conf:11
  policy: DIR/rules # listeners.conf:11
  subscribe: filter # listeners.conf:11
limits:
  max_inflight: 20
  max_packet_size: 2000000
  receive_maximum: 20
  topic_alias_maximum: 10
  topic_alias_outbound: 0
log:
  connections: true

# Options without a counterpart, or with a different meaning:
#
# the whole file
#     packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise `limits.max_packet_size` for larger messages
#
# listeners.conf:2: allow_zero_length_clientid true
#     it has no effect, because no `listener` comes before it in its file
#
# listeners.conf:5: listener 1883 127.0.0.1
#     the rules of DIR/rules apply to this listener, too. To keep it open, import again with --output
#
# listeners.conf:5: listener 1883 127.0.0.1
#     other listeners check passwords, so a client that sends a user name needs the right password here, too
#
# listeners.conf:10: password_file users
#     DIR/users does not exist, and Myelin does not start without it. Is it a path in a container? Then import again with --root and the directory that holds the container's files, or change the path
#
# listeners.conf:11: acl_file rules
#     DIR/rules does not exist, and Myelin does not start without it
#
# listeners.conf:15: password_file guests
#     DIR/guests does not exist, and Myelin does not start without it
#
# listeners.conf:15: password_file guests
#     the listener on port 1885 is left out: Myelin has only one password file, DIR/users. Add this file's users to it with `myelin passwd`
#
# listeners.conf:20: acl_file strict
#     the listener on port 1886 is left out: its rules are not those of DIR/rules. To keep it, import again with --output
#
# listeners.conf:22: listener 1887
#     the listener on port 1887 is left out: Mosquitto accepts no client on it, because there is neither a password_file nor `allow_anonymous true`. Set in `authentication` who may connect
#
# listeners.conf:25: mount_point site/
#     the listener on port 1888 is left out: its clients would see all topics. A policy can limit them to their own (docs/tasks/authorization.md)
#
# listeners.conf:28: bind_interface eth0
#     the listener on port 1889 is left out: use an address of the interface instead, such as tcp://192.0.2.7:1889
#
# listeners.conf:31: plugin_opt_config_file ...
#     the listener on port 1890 is left out: DIR/missing.json does not exist. Is it a path in a container? Then import again with --root and the directory that holds the container's files, or change the path
#
# listeners.conf:34: plugin /usr/lib/mosquitto_dynamic_security.so
#     the listener on port 1891 is left out: the plugin has no file: add `plugin_opt_config_file`
#
# listeners.conf:35: listener 0 /run/mosquitto.sock
#     the rules of DIR/rules apply to this listener, too. To keep it open, import again with --output
#
# listeners.conf:35: listener 0 /run/mosquitto.sock
#     other listeners check passwords, so a client that sends a user name needs the right password here, too
#
# listeners.conf:38: listener 1892
#     the rules of DIR/rules apply to this listener, too. To keep it open, import again with --output
#
# listeners.conf:40: allow_zero_length_clientid true
#     `allow_empty_client_id` applies to all listeners and is false because one listener disabled it
#
# listeners.conf:41: memory_limit 100000000
#     set `limits.memory`, and `queue.total_bytes` for queued messages
#
# listeners.conf:42: user mosquitto
#     Myelin does not switch users: start it as the right user, as the package's service does
