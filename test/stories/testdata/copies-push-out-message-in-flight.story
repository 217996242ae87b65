# A cluster drops a message in flight for two copies of another, and counts it when the connection ends.
set qos0
quota a bytes=9000
a connect keep=3600
a sub # qos=1
a hold
b pub t/2 qos=1
a sub t/1
b pub t/1 size=5000
a drop
