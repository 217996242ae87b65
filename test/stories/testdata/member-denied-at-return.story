# A message is not handed to a returning member that may no longer read it.
a connect keep=3600
a sub $share/g/t qos=1
b connect keep=3600
b sub $share/g/t
b disconnect
a disconnect
p pub t qos=1
deny b read t
b connect keep=3600
