# The second SUBSCRIBE is stored before the first takes effect, but asks for no retained messages.
a connect keep=3600
a sub t; sub t qos=2 rh=1
p pub t retain
a connect keep=3600
restart
a connect keep=3600
