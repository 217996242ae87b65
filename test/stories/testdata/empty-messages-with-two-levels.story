# An empty message with QoS 0 passes one with QoS 1 that waits for the window.
b connect window=2
b sub # qos=1
b hold
p pub t/1 qos=2 times=5
p pub t/1 qos=1 empty
b sub #
p pub t/1 qos=1 empty
