# Live messages wait until the retained ones are sent, not only until they are queued.
a connect keep=3600 window=1
a sub t qos=1
a hold
p pub t retain
a sub #
a sub t amid=t
p pub u retain
p pub u qos=1 retain
a sub u qos=2
p pub u
