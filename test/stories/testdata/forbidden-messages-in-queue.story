# Forbidden messages do not push good ones out of a queue, also after a restart.
set filter queue=2
deny a read secret
a connect keep=3600
a sub # qos=1
restart
p pub t qos=1
p pub secret qos=1 times=2
