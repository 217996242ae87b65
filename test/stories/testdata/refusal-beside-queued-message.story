# A cluster tells of a refusal without the message. The one that waits in the queue is not lost.
set queue=1 policy=refuse
c connect v3 will=t/1 qos=1
d connect keep=3600
d sub # qos=1
d disconnect
p pub t/1 qos=1
c pub u qos=1
