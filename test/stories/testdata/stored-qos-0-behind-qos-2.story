# Stored QoS 0 messages do not overtake a QoS 2 message while its packet identifier is stored.
set qos0
a connect keep=3600
a sub t qos=2
a disconnect
p pub t qos=2; pub t
