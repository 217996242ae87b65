# Expired messages do not make a queue refuse good ones.
set queue=2 policy=refuse
a connect keep=3600
a sub t qos=1
a disconnect
p pub t qos=1 expiry=1 times=2
wait 3
p pub t qos=1
