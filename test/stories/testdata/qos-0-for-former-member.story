# A message with QoS 0 waits for a member that unsubscribes. It is dropped and counted.
set shared=sticky
a connect will=t/1 qos=2 retain
b connect keep=3600
b hold
c connect keep=3600
c sub $share/g/#
b sub $share/g/# qos=1
b sub t/1 qos=1
a connect
wait 10
b connect window=1
b sub t/1 amid=t/1
b unsub $share/g/#
