# Clients need a password and are limited to the topics their roles allow. Add users in the web UI or with `myelin ctl user add`.
identity:
  enabled: true
  plain: marked         # stored users must be marked `plain` to log in without TLS; password file and auth service users are exempt
