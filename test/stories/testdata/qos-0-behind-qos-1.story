# On one broker, QoS 0 does not overtake a QoS 1 message that could have been sent.
a connect keep=3600
a sub t qos=1
p pub t qos=1; pub t
