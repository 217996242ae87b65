# The allowance for one large message also applies if that message comes first.
set outbound=8000
a sub #; pub t/1 size=5000; pub t/1 size=3000 times=3
