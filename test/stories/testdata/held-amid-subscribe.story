# A cluster may count a message as dropped that a node holds, and still delivers.
set bytes=12000
a connect window=4
a sub t/1 qos=1
a sub $share/h/t/1 qos=2
a hold
a sub t/1 qos=1 amid=t/1
p pub t/1 qos=1 size=5000
b pub t/1 qos=1 size=5000
