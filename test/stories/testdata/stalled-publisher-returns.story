# A stalled client reads again before it publishes on a new connection.
set outbound=8000
d connect keep=3600
d sub t/1
kill
d stall
b sub t/+
d pub t/1 size=20000 times=3
