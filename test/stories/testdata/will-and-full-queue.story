# One full queue does not refuse a will for all.
set queue=1 policy=refuse
a connect will=t qos=1
b connect keep=3600
b sub t qos=1
b disconnect
c sub t qos=1
p pub t qos=1
a drop
