# A queued message becomes forbidden when there is no subscription left to suspend.
a connect window=1
b connect window=1 keep=3600
a sub t qos=1
b sub t qos=1
a hold
b hold
p pub t qos=1 times=2
a unsub t
b unsub t
deny a read t
deny b read t
