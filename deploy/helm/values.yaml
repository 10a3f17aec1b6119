# The manual is deploy/docs/guides/kubernetes.md.

# broker: a node is one process. services: a node is a storage with its config sync node, and proxies are pods apart.
form: broker

# The broker groups. An entry may have its own nodes, volume, storage and configsync, over those below.
# With `routed: false` a group runs, and no proxy knows it.
# `classicPort` replaces the port for classic clients that follows from the name; it is 20000 or higher.
# `standby: [HOST]` names its standby, which runs outside this release: deploy/docs/guides/zones.md.
groups:
  - name: broker-a

# Nodes of a group: 2 or more replicate synchronously and fail over, 2 with the help of a witness; 1 has no copy.
nodes: 3
# Proxies in pods of their own. null: 2 for the form services, and none for brokers, which have one each.
proxies: null
# brokerClusterName. Empty: the name of the release.
clusterName: ""
clusterDomain: cluster.local

image:
  # The images are REGISTRY/tandem/broker and so on. Without a registry none is pulled: load them into each machine.
  registry: ""
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# One for each node. Kubernetes refuses a change of these for a group that exists.
volume:
  size: 50Gi
  storageClass: "" # empty: the cluster's default

# The small pod that each group of 2 nodes gets. It has no log.
witness:
  volume: {size: 1Gi} # over the group's `volume`

# The endpoint of clients.
service:
  type: ClusterIP # NodePort and LoadBalancer need enforced ACLs, or rights.openTo
  port: 8081
  annotations: {}

# Who may connect to the pods, besides the release's own pods. Each list is the `from` of a NetworkPolicy.
networkPolicy:
  # auto is true, but while clients and trusted are empty, the nodes also admit this namespace, other releases and a standby.
  enabled: auto
  clients: [] # reach the client ports of the proxies and the ledger; empty: everyone
  metrics: [] # reach the metrics ports; empty: the pods with app.kubernetes.io/name: prometheus, in any namespace
  trusted: [] # reach all ports, as a standby, a console or a backup job must; empty: nobody

# The gRPC admin API at the Service. With auto, changes need the cluster key or an account.
# With "on" and without enforced ACLs, every client may administer the cluster. Write "on" and "off" with their quotes.
adminAPI: auto

# Classic clients have the Service as their name server.
classic:
  host: "" # at which they reach the Service, named in routes. Empty: its name in the cluster
  allowAdmin: false # mqadmin and the Dashboard may change topics, groups and offsets

tls:
  nodeSecret: "" # a Secret with tls.crt, tls.key and ca.crt turns on mutual TLS between nodes, proxies and tandemctl
  mode: require # a running release goes through accept, dial and require, with an upgrade for each
  proxySecret: "" # a Secret with tls.crt and tls.key of the clients' endpoint; empty: the nodes', else self-signed

rights:
  # A Secret with cluster.key; naming one turns ACLs on. Without one, the chart makes RELEASE-cluster-key.
  keySecret: ""
  # Empty: enforce with a keySecret, and protected without.
  #   "off", with its quotes: everyone may do everything.
  #   protected: applications need no account. Nodes, backups and administration need the cluster key.
  #   audit, enforce: ACLs, if keySecret is set. In audit, denials are only logged; a running release goes through it first.
  mode: ""
  # Ranges beyond the private ones whose clients need no account, such as 203.0.113.0/24. A LoadBalancer admits only these.
  openTo: []
  home: "" # the broker group that takes changes of accounts; empty: the first. It cannot change
  allowPlainText: false # ACLs without TLS between the nodes, in a network that you trust

# The archive of all groups, in object storage: deploy/docs/guides/archive.md. Its other keys go below storage.archive.
archive:
  url: "" # such as s3://BUCKET/PREFIX; empty: none
  # A Secret with the file `credentials` and, if the bucket has a private CA, ca.crt.
  credentialsSecret: ""

# For `helm template` only: the broker group whose first claim is made, with a pod that unpacks a backup into it.
restore: ""
# With these flags of `tandemctl restore`, such as [--archive, URL], that pod restores from an archive instead.
restoreFlags: []

# The keys of the services, as in deploy/config. The chart sets names, addresses and the folder.
storage:
  fileReservedTime: 72h
  # strictRetention: true # deletes expired messages even if a consumer group has yet to read them
configsync: {}
proxy:
  drainDelay: 3s
# With an exporter of traces, bound their cost:
# {tracesExporter: otlp, endpoint: "collector:4317", sampleRatio: 0.01, maxTracesPerSecond: 100}
telemetry: {}

# Objects for the Prometheus Operator and for Grafana's sidecar: deploy/docs/guides/monitor.md.
monitoring:
  podMonitor: false # scrapes the pods of this release
  interval: 15s
  rules: false # these two cover all releases that a Prometheus scrapes: turn them on in one
  dashboards: false
  labels: {} # of the PodMonitor and the PrometheusRule, by which Prometheus selects them
  dashboardLabels: {} # of the dashboards' ConfigMaps; empty: grafana_dashboard: "1"

# A ledger, beside the broker groups or, with `groups: []`, alone. It needs a bootstrap, and scaling it takes steps.
ledger:
  nodes: 0 # 3 to 7; 0: no ledger
  volume: {} # over `volume`
  config: {} # its keys, as in deploy/config

# shutdownTimeout of each service. With proxy.classic.drainTimeout, brokers and proxies get 35 s more to wait for classic
# clients. Clients that connect through the Service need no such wait.
shutdownSeconds: 9
# Pause of a rolling restart after each node. Keep it above the time for which the cluster's DNS caches a pod's address.
minReadySeconds: 30
# Refuse an upgrade that removes a routed group, changes a group by several nodes, or cuts off pods or clients.
checkUpgrade: true
# preferred: the nodes of a group, and its witness, share a machine only if they must. required: never.
antiAffinity: preferred

resources:
  broker:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {cpu: 4, memory: 2Gi}
  storage:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {cpu: 4, memory: 2Gi}
  configsync:
    requests: {cpu: 25m, memory: 128Mi}
    limits: {cpu: 2, memory: 512Mi}
  proxy:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {cpu: 4, memory: 1Gi}
  ledger:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {cpu: 4, memory: 1Gi}
  witness:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {cpu: 1, memory: 256Mi}

# For all pods and their containers, as Kubernetes writes it.
pod:
  annotations: {}
  labels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  serviceAccountName: "" # an existing ServiceAccount, such as one with a role for the archive; empty: the default one
  env: []
  volumes: []
  volumeMounts: []
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  # This is merged into the spec of every pod: deploy/docs/guides/kubernetes.md#change-the-pods.
  spec: {}
