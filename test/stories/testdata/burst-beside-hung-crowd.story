# A crowd of hung clients takes the room for a short burst from no client that reads.
set disk=128
v0 sub picture qos=1
v0 hold
v1 sub picture qos=1
v1 hold
v2 sub picture qos=1
v2 hold
v3 sub picture qos=1
v3 hold
v4 sub picture qos=1
v4 hold
v5 sub picture qos=1
v5 hold
v6 sub picture qos=1
v6 hold
v7 sub picture qos=1
v7 hold
v8 sub picture qos=1
v8 hold
v9 sub picture qos=1
v9 hold
v10 sub picture qos=1
v10 hold
v11 sub picture qos=1
v11 hold
v12 sub picture qos=1
v12 hold
v13 sub picture qos=1
v13 hold
v14 sub picture qos=1
v14 hold
v15 sub picture qos=1
v15 hold
v16 sub picture qos=1
v16 hold
v17 sub picture qos=1
v17 hold
v18 sub picture qos=1
v18 hold
v19 sub picture qos=1
v19 hold
p pub picture qos=1 size=300000 times=12
wait 5
a connect window=1
a sub t qos=1
p pub t qos=1 size=60000 times=17
