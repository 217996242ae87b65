# A subscription that has got its retained messages does not get them again after a restart.
a connect keep=3600
a sub t qos=1; sub u
p pub t qos=1 retain
wait 5
restart
