# The live copy of a message is dropped, and its retained copy follows a later message.
set queue=1 policy=drop_new
c connect keep=3
c sub t/+ qos=1 rap
c stall
p pub t/1 qos=1 retain times=5
p pub t/1 qos=1
c sub t/+ qos=2
