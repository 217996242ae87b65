# A message in flight is not sent again to a client that may no longer read it.
a connect keep=3600
a sub t qos=2
a hold
p pub t qos=1
p pub t qos=2
deny a read t
a connect keep=3600
allow a read t
restart
