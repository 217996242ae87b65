# A quiet broker stores a subscriber's acknowledgement within a second.
a connect keep=3600
a sub t qos=1
p pub t qos=1
wait 5
kill
