# Newer messages may push the retained copy of a will out of a queue, as any other retained message.
set queue=4
d connect keep=8 will=u qos=1 retain
d sub t/2 qos=1
d connect
d sub u qos=2; pub t/2 qos=1 times=5
