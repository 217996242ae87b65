# 1 is a single broker, and 3 or more are a cluster. An upgrade may remove only one node of a cluster.
replicas: 1

# The chart of a release uses the image of that release. Otherwise build one with packaging/Dockerfile, and name it here.
image: ""
imagePullSecrets: []

# The name of a Secret whose keys become files beside the configuration. A cluster needs one with the key cluster.secret.
secret: ""

# Further files beside the configuration, such as rules.yaml, by name.
files: {}

# The name under which clients reach the Service. If it is set, the generated configuration (first.yaml) replaces config.
# Upgrades keep the first.yaml that the release began with.
init: ""

# The text of myelin.yaml: --set-file configFile=myelin.yaml. It replaces init and config.
configFile: ""

# The content of myelin.yaml, as values. In all forms the chart sets data, http.listen and the section cluster.
config:
  # Each becomes a port of the Service. None: tls://:8883 and wss://:8884/mqtt, unless the release was installed with
  # tcp://:1883 and ws://:8083/mqtt, which it then keeps. Without tls.cert or acme, TLS uses the broker's own CA.
  listeners: []
  # Clients need a user, which `myelin ctl user add` creates.
  identity: {enabled: true}
  # The probes need health. With metrics, Prometheus needs no token.
  http: {open: [health]}

service:
  type: ClusterIP
  annotations: {}
  # Local lets the broker see the addresses of clients, with the types LoadBalancer and NodePort.
  externalTrafficPolicy: ""
  # Adds port 8090, with the web page and the API.
  page: false

# The volume of each pod. After you raise size, `helm upgrade` prints the commands that enlarge the volumes.
storage:
  size: 10Gi
  className: ""

# Before a node of a cluster stops, it sends its clients to the others: rate per second, for up to this many seconds.
drain:
  rate: 1000
  seconds: 120

# The time that a stop may take, such as 1m. If it is set, it replaces shutdown_grace of the configuration (10s by default).
# Raise it for several hundred thousand clients. Kubernetes waits 20 seconds longer before it kills the pod.
shutdownGrace: ""

# The broker keeps below the memory limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# Replaces the default, which gives each node of a cluster a machine of its own.
affinity: {}
