# A cluster may count a message as dropped that a node holds behind retained ones.
set queue=1
b hold
p pub t/2 qos=1 retain
b pub t/1 qos=1 retain
b sub # qos=1
p pub u qos=1
p pub t/1 qos=2
