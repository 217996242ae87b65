# In a cluster a full queue drops a message that was sent. A crash must not hide that loss.
set queue=1
a connect keep=3600
a sub $share/g/t/1 qos=1
a hold
a pub t/1 qos=2
p pub t/1 qos=1
kill
