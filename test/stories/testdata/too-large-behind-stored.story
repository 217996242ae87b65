# A message that is too large for the store does not overtake the stored ones.
set disk=128
a connect keep=3600 window=1
a sub t qos=1
a hold
p pub t qos=1 times=3
p pub t qos=1 size=3000000
p pub t qos=1
