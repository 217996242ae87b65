# Keep a month of messages and connections, for the charts on the page and `myelin ctl message list`.
history:
  topics: ["#", "$SYS/clients/#"]
  except:
    - myelin-probe/#
    # Pictures, lists and logs would push the readings out, and wear an SD card.
    - frigate/+/+/snapshot
    - zigbee2mqtt/bridge/definitions
    - zigbee2mqtt/bridge/devices
    - zigbee2mqtt/bridge/logging
  keep: 31d
  max_size: 256MiB
  max_queued: 64MiB
