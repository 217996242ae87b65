# A subscriber catches up with stored messages that have QoS 0, too, and then publishers wait for it again.
set rate=10 queue=20 qos0
d connect keep=3600 window=1
d sub t/1
d sub t/2 qos=1
d hold
p pub t/2 qos=1 times=2
p pub t/1 times=50
d ack
p pub t/1 times=50
