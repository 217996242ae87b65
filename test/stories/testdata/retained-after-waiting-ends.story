# When new messages stop waiting for a retained value with QoS 0, that value still follows the older ones.
set outbound=8000
b connect window=1
b hold
b sub $share/g/#
b sub t/1 qos=1
p pub t/1 qos=2 retain times=5
b sub t/1
p pub u size=20000 times=3
