# If the rules filter messages, a client whose will is denied connects, and that will is never published.
set filter
s connect keep=3600 node=2
s sub # qos=1
deny a write t
deny b write t
a connect will=t qos=1
b connect keep=3600 will=t qos=1 retain
a pub u qos=1
a drop
allow b write t
kill node=1 down=12
wait 12
s connect keep=3600 node=2
