# A viewer that the broker disconnects frees its memory at once, so the next viewers can connect.
set disk=256
p connect
v0 connect
v0 sub picture/0 qos=1
v0 stall
p pub picture/0 qos=1 size=3000000
v1 connect
v1 sub picture/1 qos=1
v1 stall
p pub picture/1 qos=1 size=3000000
v2 connect
v2 sub picture/2 qos=1
v2 stall
p pub picture/2 qos=1 size=3000000
v3 connect
v3 sub picture/3 qos=1
v3 stall
p pub picture/3 qos=1 size=3000000
v4 connect
v4 sub picture/4 qos=1
v4 stall
p pub picture/4 qos=1 size=3000000
v5 connect
v5 sub picture/5 qos=1
v5 stall
p pub picture/5 qos=1 size=3000000
v6 connect
v6 sub picture/6 qos=1
v6 stall
p pub picture/6 qos=1 size=3000000
v7 connect
v7 sub picture/7 qos=1
v7 stall
p pub picture/7 qos=1 size=3000000
v8 connect
v8 sub picture/8 qos=1
v8 stall
p pub picture/8 qos=1 size=3000000
v9 connect
v9 sub picture/9 qos=1
v9 stall
p pub picture/9 qos=1 size=3000000
v10 connect
v10 sub picture/10 qos=1
v10 stall
p pub picture/10 qos=1 size=3000000
v11 connect
v11 sub picture/11 qos=1
v11 stall
p pub picture/11 qos=1 size=3000000
v12 connect
v12 sub picture/12 qos=1
v12 stall
p pub picture/12 qos=1 size=3000000
v13 connect
v13 sub picture/13 qos=1
v13 stall
p pub picture/13 qos=1 size=3000000
v14 connect
v14 sub picture/14 qos=1
v14 stall
p pub picture/14 qos=1 size=3000000
v15 connect
v15 sub picture/15 qos=1
v15 stall
p pub picture/15 qos=1 size=3000000
v16 connect
v16 sub picture/16 qos=1
v16 stall
p pub picture/16 qos=1 size=3000000
v17 connect
v17 sub picture/17 qos=1
v17 stall
p pub picture/17 qos=1 size=3000000
v18 connect
v18 sub picture/18 qos=1
v18 stall
p pub picture/18 qos=1 size=3000000
v19 connect
v19 sub picture/19 qos=1
v19 stall
p pub picture/19 qos=1 size=3000000
v20 connect
v20 sub picture/20 qos=1
v20 stall
p pub picture/20 qos=1 size=3000000
v21 connect
v21 sub picture/21 qos=1
v21 stall
p pub picture/21 qos=1 size=3000000
v22 connect
v22 sub picture/22 qos=1
v22 stall
p pub picture/22 qos=1 size=3000000
v23 connect
v23 sub picture/23 qos=1
v23 stall
p pub picture/23 qos=1 size=3000000
