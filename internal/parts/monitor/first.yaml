# Send a message through each listener, and alert if that fails.
monitor:
  self: true
  self_interval: 1m     # the default of 10s finds a fault sooner, and writes more to an SD card
