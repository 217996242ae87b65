# The repeat of a QoS 2 message does not wait for a slow subscriber, so the node sees that the connection ends.
set rate=10 queue=20 bytes=30000 qos0
a connect keep=3600
a sub t/1
b sub t/1 qos=1
b hold
a hold
p pub t/1 qos=1 size=5000
a pub t/1 qos=2
p pub t/1 qos=2 size=3000 times=5
a connect keep=3600 node=3
a drop
p pub t/1
