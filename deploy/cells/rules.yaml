# The access rules of all cells. A device publishes to data/GROUP/USER, and gets commands/GROUP/USER.
roles: [application]
users:
  oslo-app: [application]
  lima-app: [application]
  pune-app: [application]
rules:
  - {name: applications read, allow: subscribe, roles: [application], topics: ["data/#"]}
  - {name: applications command, allow: publish, roles: [application], topics: ["commands/#"]}
  - {name: bridges, allow: publish, users: [bridge], topics: ["commands/#"]}
  - {name: devices report, allow: publish, topics: ["data/+/%u/#"]}
  - {name: devices obey, allow: subscribe, topics: ["commands/+/%u/#"]}
tests:
  - {user: oslo-app, client: c, action: publish, topic: commands/lima/lima-1, expect: allow}
  - {user: oslo-1, client: c, action: publish, topic: commands/lima/lima-1, expect: deny}
  - {user: oslo-1, client: c, action: subscribe, topic: commands/lima/lima-1, expect: deny}
