# Without a disk and with drop_new, hung clients take neither all memory nor the room for a sleeper's command.
set disk=512 policy=drop_new
sleeper connect keep=3600
sleeper sub command qos=1
sleeper drop
a connect keep=3600 window=1
a sub picture qos=1
a hold
p pub picture qos=1 size=1048576 times=18
p pub command qos=1
