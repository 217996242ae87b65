# A subscriber that has stopped holds a publisher for ten seconds, although another topic has first filled its queue.
set rate=10 queue=20
a hold
a connect window=2
a sub # qos=2; pub t/1
p pub t/1 qos=1 times=5
a connect window=1
a sub t/2 qos=1
p pub t/2 qos=2 times=50
