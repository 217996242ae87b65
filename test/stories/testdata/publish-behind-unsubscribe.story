# An UNSUBSCRIBE with MQTT 3.1.1 takes effect by the time of its UNSUBACK.
c connect v3 keep=3
c sub #
c unsub #; pub t/1
