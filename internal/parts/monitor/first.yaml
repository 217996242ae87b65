# Send a test message through each listener and alert if it fails.
monitor:
  self: true
  self_interval: 1m     # the default, 10s, detects failures sooner but writes more to an SD card
