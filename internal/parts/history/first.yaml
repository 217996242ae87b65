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
