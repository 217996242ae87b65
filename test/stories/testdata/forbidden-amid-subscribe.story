# A forbidden message takes no room in a queue, even if the client raises the QoS of its subscription meanwhile.
set queue=1 filter
a sub t/1
deny a read t/1
a sub t/1 qos=2 amid=t/1
