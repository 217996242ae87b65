# A worker finishes its old jobs after a restart. That must not confirm the new ones, which have to come again.
a connect keep=3600
a sub t qos=1
p pub t qos=1 times=2
a hold
p pub t qos=1 times=3
restart
p pub t qos=1 times=3
a ack late
kill
p pub t qos=1 times=3
a ack late
kill node=1 down=12
a connect keep=3600 node=2 window=1
a ack late
a drop
