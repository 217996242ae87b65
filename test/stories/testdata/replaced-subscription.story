# Replacing a subscription during traffic loses and repeats nothing [MQTT-3.8.4-4].
a connect keep=3600
a sub t qos=1
a sub t amid=t
a sub t qos=2 amid=t
a pub t qos=1 times=3; sub t; pub t qos=1 times=3; sub t qos=2; pub t qos=2 times=3; sub t; pub t qos=2
b sub t
b sub t qos=2 amid=t
b sub t amid=t
