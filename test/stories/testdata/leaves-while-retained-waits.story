# A message that waits behind a retained one is kept when its client leaves, in addition to a full queue.
quota b queue=3
b connect keep=3600
b hold
p pub t/2 qos=2 retain
b sub t/+ qos=2; sub t/+ qos=1
p pub t/1 qos=1
b disconnect
p pub t/1 qos=2 times=9
b connect keep=3600
