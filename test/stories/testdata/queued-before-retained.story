# Values that were queued before a SUBSCRIBE come before the retained one, which is newer.
a connect window=1
a hold
a sub t qos=1
p pub t qos=1 retain times=3
a sub #
