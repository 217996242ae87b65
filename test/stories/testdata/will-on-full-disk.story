# A full disk does not refuse a will.
a connect will=status qos=1 retain
a pub status qos=1 retain
b connect keep=3600
b sub status qos=1
disk full
a drop
