# A small message behind one that exceeds the outbound limit is not lost.
set outbound=8000
a sub t
p pub t size=30000; pub t
