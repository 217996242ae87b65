# Clients need a password, and may use only the topics of their roles. Add them on the page, or with `myelin ctl user add`.
identity:
  enabled: true
  plain: marked         # stored users need the mark `plain` to log in without TLS; users of a password file or a service do not
