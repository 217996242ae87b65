# A subscription that asks for no retained messages replaces one that still waits for them.
set queue=4 policy=refuse
c connect keep=3600
c sub $share/h/# qos=2
c hold
a pub u qos=1 times=2
c pub t/1 qos=1 retain times=3; sub # qos=1
c sub # qos=1 rh=2
c connect
