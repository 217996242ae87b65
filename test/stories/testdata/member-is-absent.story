# Messages do not wait for an absent member while another one is connected.
a connect keep=3600
a hold
a sub $share/g/t qos=1
p pub t qos=1
a drop
p pub t qos=1
b sub $share/g/t qos=1
