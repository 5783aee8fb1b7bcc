# One release is one datacenter. The guide is docs/operating/kubernetes.md.

# Required: this datacenter's name, which must be in `datacenters`.
name: ""

# Required: all datacenters, the same list in every release. The cluster is formed from it once. Later changes of the list do not change
# the members: use `epoxy members`.
#   - name: paris
#     peerUrl: https://peer.paris.example.com:7111 # leads to that release's peer Service
#     apiUrl: https://api.paris.example.com:7110 # leads to its client Service
#     voter: true # false: an edge region, which serves reads. It does not form the cluster: add it with `epoxy members add --learner`
datacenters: []

# Required: the name of a Secret with the files that `epoxy secrets generate` writes for this datacenter: peer-secret, admin-token,
# write-token, read-token, metrics-token, store-password, ca.crt, tls.crt and tls.key. It is mounted at /etc/epoxy/secret.
existingSecret: ""

# The Job that forms the cluster from `datacenters`.
initJob:
  enabled: true
  # false: it runs at the installation, and an upgrade keeps it only until it has completed. A restore needs true.
  atUpgrades: false
  # Whether a new cluster purges tombstones, which cannot be turned off later. An existing or restored cluster keeps its setting.
  # Give every release the same value, since any of their Jobs may form the cluster.
  purgeTombstones: true

# The cluster's name, the same in every release.
cluster: default

# The chart of a release names that release's image. With the chart in a checkout, name one that you have built and pushed.
image:
  repository: epoxy
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The address of all ports. "::" accepts IPv6 and IPv4, and is needed where pods have IPv6 as their first or only family.
listenAddress: 0.0.0.0
logLevel: info
# Whether the server and the Consul gateways write an audit log to stdout (docs/operating/audit.md).
auditLog: false
# After SIGTERM the server fails /readyz but keeps serving for this long, so that Services and load balancers stop sending requests first.
shutdownDelaySeconds: 5
# Whether API clients must present a certificate from the CA in ca.crt, in addition to a token.
requireClientCertificates: false
# Services that authenticate with a JWT, in addition to the Secret's tokens (docs/operating/identities.md). Give every release the same list.
# The first entry restarts the pod. Later changes, also of `keySets`, reach the running pod.
#   - scope: write
#     prefix: carts/ # optional, as are name, idempotencyNamespace, watchers and writeBytesPerSecond
#     issuer: https://kubernetes.default.svc.cluster.local
#     audience: epoxy
#     subject: system:serviceaccount:shop:cart # or, for a whole namespace, subjectPrefix: "system:serviceaccount:shop:"
#     keySet: paris # a name in `keySets`. Or give `jwksUrl`, the HTTPS address of the issuer's key set
identities: []
# The public keys of issuers, as JSON Web Key Sets by name.
keySets: {}
# More variables for the server and the worker (docs/configuration.md), as in a container's `env`. Each replaces the chart's variable of
# the same name, and its counterpart that ends in _FILE.
extraEnv: []
# For the server and the worker together.
resources:
  requests: { cpu: 500m, memory: 768Mi }
  limits: { memory: 2Gi }

# valkey: a Valkey in the pod. postgres: the database whose URL is the key `store-url` of the Secret.
store: valkey

valkey:
  image: { repository: docker.io/valkey/valkey, tag: "9.0", pullPolicy: IfNotPresent }
  # `maxmemory` is two thirds of the memory limit. Valkey needs the rest to rewrite its append-only file.
  resources:
    requests: { cpu: 250m, memory: 1536Mi }
    limits: { memory: 1536Mi }
  # Give it at least four times `maxmemory`: the append-only file doubles before it is rewritten, and the rewrite makes a copy.
  # An empty class selects the default storage class.
  storage: { size: 10Gi, className: "" }

temporal:
  # HOST:PORT of an external Temporal. If this is empty, the pod runs Temporal's development server on SQLite.
  address: ""
  namespace: default
  # These apply to the bundled Temporal only.
  image: { repository: docker.io/temporalio/temporal, tag: "1.7.0", pullPolicy: IfNotPresent }
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }
  storage: { size: 2Gi, className: "" }

# Port 7110, for clients.
clientService:
  # false: it has an endpoint only while the pod is Ready. true: clients also reach a pod that lacks a quorum or its bundled Temporal.
  publishNotReadyAddresses: false
  type: ClusterIP
  annotations: {}
  # More fields of the Service's spec, such as loadBalancerSourceRanges or clusterIP.
  spec: {}

# Port 7111, for the other datacenters. It has an endpoint whether or not the pod is Ready.
peerService:
  type: ClusterIP
  annotations: {}
  spec: {}

# A Deployment of `epoxy consul-gateway`, and its Service on port 8501. It uses write-token and the certificate of the Secret.
consulGateway:
  enabled: false
  replicas: 2
  # More flags, such as --datacenter=global or --max-sessions=20000.
  extraArgs: []
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 2Gi }
  service:
    type: ClusterIP
    annotations: {}
    spec: {}

# Each list is the `from` of an ingress rule. An empty list admits every source to that port. All other ports are closed.
networkPolicy:
  enabled: true
  clients: [] # port 7110, which Prometheus and `epoxy status` in other datacenters also use, and the Consul gateway's port 8501
  peers: [] # port 7111
  monitoring: [] # port 7119; these sources are also added to a nonempty `clients`

# A budget cannot see the datacenters in other Kubernetes clusters. With 0, a node drain waits until you delete the pod. With 1, it
# evicts the pod even if it is not Ready or another datacenter is down.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 0

# These two need the Prometheus Operator. `labels` are those by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  interval: 15s
  # true: Prometheus sends the Secret's key metrics-token, which reads no data. The pod reads that key when it starts.
  metricsToken: true
  # Otherwise, the key of the Secret that Prometheus sends, whole, as its token. If read-token has several lines, add a key that has
  # only one of its tokens.
  tokenKey: read-token
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

backup:
  # The name of a PersistentVolumeClaim of yours. If it is set, a CronJob writes backups to it.
  existingClaim: ""
  schedule: "0 3 * * *"
  # Older backups of the same cluster are deleted after a successful one.
  keep: 7
  # A Job that takes longer, retries included, is stopped and fails.
  deadlineSeconds: 21600

# If true, the pod runs the store but no server, so that you can run `epoxy restore` in it. It mounts backup.existingClaim at /backup.
restoreMode: false

# For the pods of the init Job, the backups and `helm test`.
jobResources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 512Mi }

# For the datacenter's pod.
podAnnotations: {}
podLabels: {}
affinity: {}
priorityClassName: ""

# For all pods.
nodeSelector: {}
tolerations: []
hostAliases: []
# Where the platform assigns the ids, as OpenShift does, set these to null.
podSecurityContext:
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
