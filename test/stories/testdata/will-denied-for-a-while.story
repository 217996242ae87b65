# The rules that apply when a will is due decide, also after a restart and when its node has failed.
s connect keep=3600 node=2
s sub # qos=1
a connect will=t qos=1 node=1
b connect keep=3600 will=t qos=1 delay=8 node=1
c connect keep=3600 will=t qos=1 delay=8 node=1
d connect will=t qos=1 node=1
e connect will=t qos=1 node=1
b drop
c drop
deny a write t
deny b write t
deny c write t
deny d write t
deny e write t
allow a write t
allow b write t
allow d write t
a drop
kill node=1 down=12
wait 12
s connect keep=3600 node=2
