# No PUBREL confirms a rejection, so a crash may repeat a message with QoS 2.
a connect keep=3600
a sub $share/h/# qos=2
b connect will=u qos=2
a reject
kill
a connect keep=3600
kill
