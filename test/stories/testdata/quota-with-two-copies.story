# Both copies of a message enter the queue of an offline client together.
a connect keep=8
a sub # qos=1
a hold
quota a queue=3
p pub t/2 qos=2 retain
a sub t/2 qos=1
p pub t/2 qos=1
a drop
p pub t/2 qos=1
