# Publishers wait again for a subscriber that has stalled through one burst, as soon as it has caught up.
set rate=10 queue=20
b connect keep=3600 window=2
b sub t/+ qos=1
b stall
b sub t/1
p pub t/1 qos=2 times=50
b pub t/1
p pub t/1 qos=1 times=50
