# The outcome of d says that a message was dropped, so d must not get it from a member whose session ends.
set queue=1 qos0 track
c connect window=1
c sub $share/g/# qos=2
c hold
d connect keep=3600
d sub #
d sub $share/g/#
p pub t/1 qos=2 times=5
c disconnect
