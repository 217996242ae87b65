# The messages on u delay the restart, so that the store takes the longest time to notice the free space.
b connect keep=3600
b sub t qos=1
b drop
p pub u
disk full
p pub u
p pub u
p pub u
p pub u
p pub u
p pub u
p pub u
restart
disk free
p pub t qos=1
