loops: -1
io: epoll
shutdown_grace: 10
pprof: 0.0.0.0:6060
log:
  level: DEBUGG
  format: jason
limits:
  max_packet_size: 256MiB
  max_connect_packet: 64k
  receive_maximum: 65536
  max_keep_alive: 1500ms
  max_session_expiry: 1w
  connect_timeout: 0
  max_outbound_bytes: -1
queue:
  policy: drop_oldst
  max_messages: 99999999999999999999
shared:
  strategy: roundrobin
sys:
  interval: -10s
access:
  paths: [mqtt, "/a b", "/a*", "/*/b", "/ok/*"]
