# A QoS 2 message that was sent stays with its member [MQTT-4.8.2-4].
a connect keep=3600
a hold
a sub $share/g/t qos=2
p pub t qos=2
b sub $share/g/t qos=2
a drop
