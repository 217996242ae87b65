# A stored QoS 0 backlog above the outbound limit waits for the socket.
set qos0 outbound=8000
a connect keep=3600
a sub t
a disconnect
p pub t size=5000 times=10
a connect keep=3600
