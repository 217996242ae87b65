# A retained message has the QoS of the SUBSCRIBE that has asked for it, even if the topic changes later.
d connect window=4
d sub t/1 qos=2
d hold
d pub t/1 qos=1
p pub t/1 qos=1 times=2
b pub t/1 qos=2
b pub t/1 qos=1 retain
d sub #
d sub # qos=2 rh=2
d pub t/1 qos=1 retain
