defaults: {target: "mqtt://localhost:1883", interval: 2s}
data: ../../../bin/monitor-data
probes:
  - name: thermometers               # each must send something
    kind: silence
    subscribe: home/+/temperature
    silent: 5s
  - name: doors                      # each reports whether it is online
    kind: online
    subscribe: home/+/online
notify:
  - name: family
    mqtt: {url: "mqtt://localhost:1883", topic: "alerts/{probe}"}
    group_wait: 1s                   # do not wait long for other alerts
