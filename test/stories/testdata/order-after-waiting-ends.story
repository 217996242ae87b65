# When new messages stop waiting for retained ones, they keep their own order.
set queue=2
a connect keep=3600
p pub t/1 qos=1 retain
a hold
a sub t/1 qos=2
a sub t/+ qos=1
p pub t/1 qos=1
p pub t/1
