# A full queue in a cluster pushes out a retained message in flight, and counts that when the connection ends.
set bytes=12000
a connect keep=3600
a hold
a pub t/1 qos=1 retain
a sub # qos=1
a pub t/2 qos=1 size=5000 times=3
a disconnect
