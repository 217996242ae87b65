# A publisher waits until the queue of a slow client has room for all copies of its message.
set rate=10 queue=20
a connect keep=3600 window=1
a sub $share/h/# qos=1
a slow
b sub $share/h/#
a sub $share/g/# qos=1
a sub # qos=2
p pub t/2 qos=1 times=50
