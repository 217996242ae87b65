# Two subscriptions get a message as a retained one, and together as a live one.
set qos0
c connect keep=3600
c sub t/1
d pub t/1
c pub t/1 retain; sub t/+ rap; pub t/1 retain; sub t/1
