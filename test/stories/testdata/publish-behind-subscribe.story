# A PUBLISH behind a SUBSCRIBE in one write finds the subscription.
a connect keep=3600
a sub t qos=1; pub t qos=1
