# A broker for a local network, with TLS, passwords and its web page. docs/install.md says how to start it.
name: myelin

services:
  myelin:
    build: {context: .., dockerfile: packaging/Dockerfile}
    command: [serve, --init]
    environment:
      MYELIN_CONFIG: /data/myelin.yaml
      # These two override the file.
      MYELIN_LISTEN: tls://:8883,tcp://:1883
      MYELIN_TLS_NAMES: ${BROKER_HOST:?set it to the address under which devices reach this machine}
    ports: ["1883:1883", "8883:8883", "8090:8090"]
    volumes: ["data:/data"]
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    restart: unless-stopped

volumes:
  data:
