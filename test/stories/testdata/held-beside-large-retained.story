# A live message that takes less than half of the queue waits for the retained messages.
set bytes=12000
c connect keep=3
c pub t/2 qos=1 retain size=5000; pub t/1 qos=1 retain size=3000
c sub t/+ qos=1; pub t/2 qos=1 size=3000
