# A message with QoS 0 passes a full window, although the client reads it only after the window has room.
a connect window=2
a sub # qos=1
a hold
b pub t/1 qos=1
p pub t/1 qos=1 times=2
a stall
p pub t/1
a ack
