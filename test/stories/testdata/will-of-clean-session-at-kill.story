# The will of a clean session survives the kill of a quiet broker.
b connect keep=3600
b sub t qos=1
a connect will=t qos=1
wait 15
kill
