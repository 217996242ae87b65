# A broker for a local network, with TLS, passwords and its web page. docs/start/install.md says how to start it.
name: myelin

services:
  myelin:
    build: {context: .., dockerfile: packaging/Dockerfile}
    environment:
      MYELIN_CONFIG: /data/myelin.yaml # so that commands such as `config check` read the file, too
      MYELIN_TLS_NAMES: ${BROKER_HOST:?set it to the address under which devices reach this machine}
    ports: ["1883:1883", "8883:8883", "8884:8884", "8090:8090"]
    volumes: ["data:/data"]
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    stop_grace_period: 20s # a stop may take 13 s
    restart: unless-stopped # the broker exits if its store fails

volumes:
  data:
