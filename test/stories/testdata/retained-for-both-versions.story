# A subscription from MQTT 3.1.1 and one from MQTT 5 each get the retained message.
set queue=2 outbound=8000
b connect keep=3600
b sub # qos=1
b hold
b connect v3 keep=3600
p pub t/2 qos=1 retain
b sub # qos=2; sub t/+
b connect
b sub t/2 qos=1
p pub t/2 qos=1 retain times=2
b pub t/1
a unsub #
