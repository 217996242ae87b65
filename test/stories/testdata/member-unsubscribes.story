# A member that unsubscribes leaves its queue to the group.
a connect keep=3600 window=1
a hold
a sub $share/g/t qos=1
p pub t qos=1 times=3
b sub $share/g/t qos=1
a unsub $share/g/t
