# Expired messages do not push good ones out of a queue.
set queue=3
a connect keep=3600
a sub t qos=1
a disconnect
p pub t qos=1
p pub t qos=1 expiry=1 times=2
wait 3
p pub t qos=1
