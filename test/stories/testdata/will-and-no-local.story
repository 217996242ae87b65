# A client does not get its own will through a subscription with No Local, whether the will has a delay or not.
a connect keep=3600 will=t qos=1
a sub t qos=1 nolocal
b connect keep=3600 will=t qos=1 delay=3
b sub t qos=1 nolocal
a drop
b drop
wait 5
a connect keep=3600
b connect keep=3600
