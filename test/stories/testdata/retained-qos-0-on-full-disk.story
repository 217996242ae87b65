# On a full disk, a retained QoS 0 message replaces the one before it.
p pub t retain
disk full
p pub t retain
