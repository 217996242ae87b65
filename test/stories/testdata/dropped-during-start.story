# A counter shows what is dropped while the broker starts.
a connect keep=3600
a sub $share/g/#
b connect will=t
a disconnect
kill
