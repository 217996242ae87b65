# A denied QoS 2 message is not repeated after the rules allow it.
set queue=1
a connect v3 keep=3600
deny a write t/2
a hold
b sub # qos=1
a pub t/2 qos=2 times=5
allow a write t/2
a disconnect
