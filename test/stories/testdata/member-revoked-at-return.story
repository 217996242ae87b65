# A member whose subscription is revoked when it returns gets nothing for the group.
a connect keep=3600
a sub $share/g/# qos=1
a sub t
a drop
p pub t qos=1
deny a read u
