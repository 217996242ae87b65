# Messages that were acknowledged do not make a client slow while their write goes on.
set outbound=8000
b connect keep=3600
b sub t/1
b sub # qos=1
b stall
p pub t/2 qos=1 size=20000
p pub t/1 qos=2 retain size=20000
b sub t/1 qos=1 amid=t/1
