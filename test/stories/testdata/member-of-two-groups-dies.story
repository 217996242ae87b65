# A member of two groups dies. Each group keeps its own messages.
a hold
a sub $share/g/t qos=1
a sub $share/h/t qos=1
p pub t qos=1 times=2
b sub $share/g/t qos=1
c sub $share/h/t qos=1
a drop
