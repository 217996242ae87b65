# A publisher stops waiting for a hung member, although the rest of its group takes the messages of other topics.
set rate=10 queue=20 filter
b sub $share/g/# qos=1
deny b read t/1
d connect window=1
d sub # qos=1
d sub $share/g/# qos=1
d hold
p pub t/2 qos=1 times=50
p pub t/1 qos=1
