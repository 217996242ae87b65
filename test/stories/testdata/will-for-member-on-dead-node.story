# A will with QoS 0 is due before the cluster notices that the member's node is dead.
a connect keep=3600
a sub $share/g/t/1
b connect keep=3600 will=t/1 delay=3
b drop
kill node=1 down=12
