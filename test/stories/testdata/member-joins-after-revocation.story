# A client that has just lost a subscription gets the messages of the group that it joins next.
a sub $share/g/#
b connect keep=3600
b sub $share/g/t/1 qos=1
b drop
p pub t/1 qos=2
deny a read t/2
a sub $share/g/t/1
