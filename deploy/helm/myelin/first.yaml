# A broker for a local network. docs/reference/configuration.md lists all settings.

listeners:
  - tls://:8883
  - wss://:8884/mqtt    # WebSocket with TLS, for browsers and apps
  - tcp://:1883         # unencrypted, for devices that have no TLS

# The broker signs its own certificate. The keys are in the data directory, with the users: keep it.
tls:
  authority: true
  authority_key: rsa
  names: ["broker.example"]

# The web page has the same certificate. `myelin ctl open` prints a link that logs you in.
http:
  listen: ":8090"
  authority: true

sys: {clients: true}    # a retained message on $SYS/clients/ID says whether a client is online

# Clients need a password, and may use only the topics of their roles. Add them on the page, or with `myelin ctl user add`.
identity:
  enabled: true
  plain: marked         # stored users need the mark `plain` to log in without TLS; users of a password file or a service do not

# Keep a month of messages and connections, for the charts on the page and `myelin ctl message list`.
history:
  topics: ["#", "$SYS/clients/#"]
  except:
    - myelin-probe/#
    # Pictures and lists would push the readings out, and wear an SD card.
    - frigate/+/+/snapshot
    - zigbee2mqtt/bridge/definitions
    - zigbee2mqtt/bridge/devices
    # The requests, answers and log of zigbee2mqtt contain keys and passwords. Its base topic may have one or two levels.
    - +/bridge/request/#
    - +/bridge/response/#
    - +/bridge/logging
    - +/+/bridge/request/#
    - +/+/bridge/response/#
    - +/+/bridge/logging
  keep: 31d
  max_size: 256MiB
  max_queued: 64MiB

# Send a message through each listener, and alert if that fails.
monitor:
  self: true
  self_interval: 1m     # the default of 10s finds a fault sooner, and writes more to an SD card

# No client can take everything. There is no max_keep_alive: clients of MQTT 3.1.1 cannot learn it, and phones ask for an hour.
access:
  paths: ["/*"]         # of WebSocket: some clients use /mqtt, and others /
  max_connections_per_address: 1000 # behind a router or a proxy, all devices have one address
  max_connecting_per_address: 500
  rate_per_address: 1000
limits:
  # memory: 1GiB        # a container's limit is the default
  max_connections: 20000
  max_session_expiry: 90d
  max_subscriptions: 100000 # Home Assistant has some for each entity
  max_topic_levels: 64
# In each second. That is room for cameras, and for the start of zigbee2mqtt with hundreds of devices.
quotas: {client_messages_in: 5000, client_bytes_in: 16MiB, over: slow}
