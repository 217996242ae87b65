# The settings of all nodes of cell 2. node.sh adds the name and the addresses of a node.
cluster:
  join: [127.0.2.1:7883, 127.0.2.2:7883, 127.0.2.3:7883]
  secret_file: cell2.secret
access: {proxies: 127.0.0.2}
http: {open: [health]}
authentication: {methods: [password_file], password_file: users}
authorization: {policy: rules.yaml}
limits: {max_keep_alive: 5m}
# A full queue refuses new messages, so it drops no acknowledged one.
queue: {policy: refuse, max_messages: 1000000, max_bytes: 1GiB}

bridges:
  - name: cell1
    url: [mqtt://127.0.1.1, mqtt://127.0.1.2, mqtt://127.0.1.3]
    client_id: from-cell2
    username: bridge
    password: {file: passwords/bridge}
    version: "5.0"
    out: ["commands/oslo/#", "commands/bern/#"]
  - name: cell3
    url: [mqtt://127.0.3.1, mqtt://127.0.3.2, mqtt://127.0.3.3]
    client_id: from-cell2
    username: bridge
    password: {file: passwords/bridge}
    version: "5.0"
    out: ["commands/pune/#"]
