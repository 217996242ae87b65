# A new subscription gets the latest retained value, also if older values are on their way to another subscription.
b sub t/+
b pub t/1 retain times=2; sub # rap
