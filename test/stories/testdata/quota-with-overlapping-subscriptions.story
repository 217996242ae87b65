# Under the policy refuse, a queue accepts all copies of a message if one fits.
set policy=refuse qos0
a connect keep=3600
quota a queue=1
a sub t/+; sub #
p pub t/1
a disconnect
p pub t/2 qos=2
