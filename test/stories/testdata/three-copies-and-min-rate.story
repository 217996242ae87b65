# A publisher waits until the queue has room for all copies of its message.
set rate=10 queue=20
a sub $share/g/#
b connect keep=3600 window=4
b sub # qos=1
b sub $share/g/# qos=1
b sub $share/h/t/1 qos=1
p pub t/1 qos=1 times=50
