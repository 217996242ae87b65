# An outcome waits while the broker does not read the answers of a stalled client.
set outbound=8000 track
a sub $share/g/# qos=2
a hold
p pub u qos=2 times=5
a stall
p pub u size=20000
p pub t/2 size=20000
a ack
