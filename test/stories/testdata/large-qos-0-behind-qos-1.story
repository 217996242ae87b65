# On one broker, a QoS 0 message above the outbound limit does not overtake either.
set outbound=8000
a connect keep=3600
a sub t qos=1
p pub t qos=1; pub t size=20000
