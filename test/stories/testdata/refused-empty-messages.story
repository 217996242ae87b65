# The refusal of an empty message is no loss of an earlier one, so the queue stays full.
set queue=2 policy=refuse
d connect keep=3600
d sub $share/h/# qos=1
d sub $share/h/t/1
d sub t/1 qos=2
c sub $share/h/t/1
d drop
p pub t/1 qos=1 empty times=3
a pub t/1 qos=1
