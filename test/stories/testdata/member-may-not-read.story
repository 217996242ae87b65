# A member that may not read the topic is not chosen, also if it has the fewest messages in flight.
set filter shared=least_inflight
deny a read t
a sub $share/g/t qos=1
b sub $share/g/t qos=1
b hold
p pub t qos=1 times=4
