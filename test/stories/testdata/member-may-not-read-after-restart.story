# After a restart, an absent member that may not read the topic is not chosen.
set filter
deny a read t
a connect keep=3600
a sub $share/g/t qos=1
b connect keep=3600
b sub $share/g/t qos=1
restart
p pub t qos=1 times=4
