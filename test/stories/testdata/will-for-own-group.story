# A will does not go to the member whose connection has ended.
set shared=sticky
a sub $share/g/#
b connect will=t
b sub $share/g/#
b connect
