# Retained messages do not overflow the queue of the subscription that asks for them.
set queue=1
p pub t/1 qos=1 retain; pub t/2 qos=1 retain; pub t/3 qos=1 retain; pub t/4 qos=1 retain
a connect keep=3600 window=1
a sub t/+ qos=1
