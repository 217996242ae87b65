# Messages are not handed on to a member that may not read them.
set filter
deny b read t
a hold
a sub $share/g/t qos=1
p pub t qos=1 times=8
b connect keep=3600
b sub $share/g/t qos=1
c connect keep=3600
c sub $share/g/t qos=1
a drop
