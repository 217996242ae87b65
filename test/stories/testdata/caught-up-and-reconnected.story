# Publishers wait again for a subscriber that has caught up, although its new connection counts its progress anew.
set rate=10 queue=20 qos0
d connect keep=3600 window=2
d sub $share/g/t/1 qos=2
d hold
d sub t/1
p pub t/1 qos=1 times=50
d ack
d connect
p pub t/1 times=50
