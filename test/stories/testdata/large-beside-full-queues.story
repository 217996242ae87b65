# Without a disk, the queue of a client that reads is not the largest one just because a large message has arrived.
set disk=512
v0 connect keep=3600
v0 sub picture qos=1
v0 drop
v1 connect keep=3600
v1 sub picture qos=1
v1 drop
v2 connect keep=3600
v2 sub picture qos=1
v2 drop
v3 connect keep=3600
v3 sub picture qos=1
v3 drop
v4 connect keep=3600
v4 sub picture qos=1
v4 drop
v5 connect keep=3600
v5 sub picture qos=1
v5 drop
v6 connect keep=3600
v6 sub picture qos=1
v6 drop
v7 connect keep=3600
v7 sub picture qos=1
v7 drop
v8 connect keep=3600
v8 sub picture qos=1
v8 drop
v9 connect keep=3600
v9 sub picture qos=1
v9 drop
p pub picture qos=1 size=300000 times=6
a connect keep=3600
a sub t qos=1
p pub t qos=1 size=3000000
