# The queue of a client that gets each message of a burst three times keeps room for all copies.
set rate=10 queue=20
a sub t/+ qos=1
a sub $share/h/# qos=1; sub $share/g/# qos=1
p pub t/1 qos=2 times=50
