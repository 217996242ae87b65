# A client that has lost one group may still get the same message from an absent member of another group.
a connect keep=3600 node=2
a sub $share/g/# qos=1
b connect keep=3600
b sub $share/g/t/1 qos=2
b drop
a drop
p pub t/1 qos=2
deny a read t/2
a connect keep=3600 node=2
a sub $share/g/t/1
