# Probes and receivers for the home's monitor. The example program fills in the addresses and times.
location: home
defaults: {target: "{{.Server}}", interval: {{.Interval}}}
probes:
  - name: heaters
    description: The heaters say that they are online.
    kind: online
    subscribe: devices/+/heater/status
    silent: {{.Patience}}
  - name: meter
    description: The energy meter says that it is online.
    kind: online
    subscribe: devices/+/meter/status
    silent: {{.Patience}}
  - name: thermometers
    description: Each thermometer measures again and again.
    kind: silence
    subscribe: home/+/thermometer
    silent: {{.Patience}}
  - name: garden battery
    description: The battery of the thermometer in the garden is not almost empty.
    kind: subscribe
    subscribe: home/garden/thermometer
    retained: true
    assert: [payload.battery > 10]
  - name: front door
    description: The door contact says that it is online.
    kind: online
    subscribe: devices/+/door/status
    silent: {{.Patience}}
  - name: kitchen temperature
    description: The heater answers when the phone asks it.
    kind: request
    publish: home/kitchen/heater/get
    interval: {{.Rarely}}
    assert: [payload > 10]
notify:
  - name: family
    mqtt: {url: "{{.Server}}", topic: "alerts/{alert}/{probe}"}
    group_wait: {{.Group}}
  - name: heating service
    webhook: {url: "{{.Service}}"}
    group_wait: {{.Group}}
alerts:
  - name: no heating
    probes: [heaters]
    when: failed(2) == 2
    to: [family, heating service]
  - name: device
    probes: [meter, thermometers, garden battery, front door]
    when: failed(2) == 2
    severity: warning
    to: [family]
