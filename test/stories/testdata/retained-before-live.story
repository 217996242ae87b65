# A new subscription gets its retained messages before live ones.
p pub t/1 qos=1 retain; pub t/2 qos=1 retain; pub t/3 retain
a connect keep=3600
a sub t/+ qos=1; pub t/4
b connect window=1
b hold
b sub t/+ qos=1
p pub t/4
