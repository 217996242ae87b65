# The outcome of c says that its own copy was dropped. The group's copy is not offered to c, and waits for a.
set track
a connect keep=3600
a sub $share/g/# qos=1
a drop
c connect keep=3600
c sub u qos=1
c drop
p pub u qos=1
c connect keep=3600 clean
c sub $share/g/# qos=1
