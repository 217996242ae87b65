# The retained copy of a new message looks like the live one.
b connect keep=3600 window=2
b sub # qos=2
b hold
p pub t/2 qos=1 retain
b pub t/1 retain; pub t/2 qos=2; sub t/+ qos=1 rap; pub t/2 qos=1
p pub t/1 retain
