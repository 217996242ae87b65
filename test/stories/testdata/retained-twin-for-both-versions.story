# A live copy looks like the retained ones, and only one of the three lacks a subscription identifier.
set bytes=30000
a connect will=t/1 retain
b connect keep=3600
b sub t/+ qos=1
b hold
p pub t/1 qos=1 retain size=3000 times=5
b connect v3 keep=3600
b sub t/1 qos=1
b connect
b sub t/+ rap
a connect
