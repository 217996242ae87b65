# A broker for a local network. docs/reference/configuration.md lists all settings.

listeners:
  - tls://:8883
  - wss://:8884/mqtt    # WebSocket with TLS, for browsers and apps
  - tcp://:1883         # unencrypted, for devices that do not support TLS

# The broker signs its own certificate. Do not delete the data directory: it holds the keys and the users.
tls:
  authority: true
  authority_key: rsa
  names: ["broker.example"]

# The web UI uses the same certificate. `myelin ctl open` prints a login link.
http:
  listen: ":8090"
  authority: true

sys: {clients: true}    # publish each client's online status as a retained message on $SYS/clients/ID

# Clients need a password and are limited to the topics their roles allow. Add users in the web UI or with `myelin ctl user add`.
identity:
  enabled: true
  plain: marked         # stored users must be marked `plain` to log in without TLS; password file and auth service users are exempt

# Keep a month of messages and connections, for the charts in the web UI and `myelin ctl message list`.
history:
  topics: ["#", "$SYS/clients/#", "$outcomes/#"]
  except:
    - myelin-probe/#
    # Images and large lists would crowd out sensor readings and wear out an SD card.
    - frigate/+/+/snapshot
    - zigbee2mqtt/bridge/definitions
    - zigbee2mqtt/bridge/devices
  keep: 31d
  max_queued: 64MiB

# Send a test message through each listener and alert if it fails.
monitor:
  self: true
  self_interval: 1m     # the default, 10s, detects failures sooner but writes more to an SD card

# These limits stop one client from exhausting the broker's resources.
# max_keep_alive is not set, because MQTT 3.1.1 cannot announce it to clients and phones request an hour.
access:
  paths: ["/*"]         # WebSocket paths: some clients use /mqtt, others use /
  max_connections_per_address: 1000 # devices behind a router or proxy all share one address
  max_connecting_per_address: 500
  rate_per_address: 1000
limits:
  # memory: 1GiB        # defaults to the container's memory limit
  max_connections: 20000
  max_session_expiry: 90d
  max_subscriptions: 100000 # Home Assistant uses several subscriptions per entity
  max_topic_levels: 64
# Per-second limits, high enough for cameras and for Zigbee2MQTT starting with hundreds of devices.
quotas: {client_messages_in: 5000, client_bytes_in: 16MiB, over: slow}
