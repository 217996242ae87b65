# Created by `myelin config import` from debian.conf.
# `myelin config check` checks it; docs/reference/configuration.md lists all keys.

listeners:
  - url: tcp://localhost:1883
data: /var/lib/myelin # debian.conf:4
log:
  file: /var/log/myelin/myelin.log # debian.conf:5

# Options without a counterpart, or with another meaning:
#
# the whole file
#     Mosquitto does not limit the size of packets. Myelin's limit is 16MiB: set `limits.max_packet_size` for larger messages
#
# debian.conf:3: persistence true
#     `myelin store import /var/lib/mosquitto/mosquitto.db` imports the retained messages, sessions and queues
#
# bridge.conf:1: connection cloud
#     bridges are not converted: the section leaf connects Myelin to one other broker, see docs/leaf.md
