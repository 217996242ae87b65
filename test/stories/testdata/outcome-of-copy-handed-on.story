# A member that has got one of two copies, and loses the other, may have the message even if its copy is handed on.
set service
set shared=sticky track
quota c queue=1
b sub $share/h/# rh=1
c connect keep=3600
c sub $share/g/t/1 qos=1
c sub $share/h/# qos=2
c hold
d pub t/1 qos=1
c unlucky pub
