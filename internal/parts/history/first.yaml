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
