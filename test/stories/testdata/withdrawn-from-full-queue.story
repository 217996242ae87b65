# A cluster's full queue drops a message in flight, and counts it only after a withdrawal has emptied the queue.
set queue=4
a sub t/+
c connect window=1
c sub $share/g/# qos=1
c hold
a sub t/+ amid=t/1
p pub t/1 qos=1
withdraw c #
c disconnect
