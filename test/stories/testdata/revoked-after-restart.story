# Messages for a subscription that the rules no longer allow are not delivered, also after a restart.
a connect keep=3600
a sub t qos=1
a disconnect
p pub t qos=1
deny a read t
restart
