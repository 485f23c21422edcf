# SPDX-License-Identifier: Apache-2.0
# docs/operate/kubernetes.md says what happens when a value changes.

image:
  repository: localhost/avocado  # Where you have pushed the image.
  tag: ""                        # Default: the chart's version. May end in @sha256:DIGEST.
  pullPolicy: IfNotPresent
  pullSecrets: []                # Names of Secrets.

# Lets all pods share one host, as in kind or minikube. That cluster does not survive the host's loss.
singleHost: false
# Pods are spread over zones where there is room. With true, a pod rather waits for its zone.
requireZones: false

nodes: 3
groups: 1             # With 1, nodes beyond three stand by. With 16 and hashTags, all share the keys.
hashTags: false       # Set it with several groups. It cannot be turned on afterwards.
memory: 1Gi           # For the values of each node.
enclaveMemory: 94Mi   # For the index and the sessions of each node. This default grows with `auto` workers.
valueMax: 1Mi
workers: auto         # Threads of each node. `auto` follows the pods' cores at the installation.
poll: adaptive        # With never, idle nodes and gateways sleep at once, as under a CPU limit.
eviction: noeviction  # Or allkeys-lru, volatile-lru or volatile-ttl, each with optional prefixes.

durable: true
flushIntervalMs: 0    # 0 flushes before every reply. 100 to 1000 is faster.

# The class and the sizes are fixed at the installation. Volumes are expanded when `memory` grows.
storage:
  className: ""
  node: 6Gi           # At least six times `memory`, if durable.
  cas: 10Gi           # With backups, at least three times the data that the cluster can hold.
  expandable: false   # Accepts smaller sizes, because the storage class can expand volumes.

# Each user gets a Secret. Set `default: null` to have no user with all rights.
users:
  default:
    all: true
  # web:
  #   prefixes: ["web:"]
  #   rules: ["read:prices:"]
  #   deny: [flushall, flushdb]
  #   timeoutMs: 200         # For caches that prefer an error to waiting up to 35 s in a stall.
  #   passwordVersion: 1     # Raise it for a new password.
  #   passwordOverlap: 1h    # How long the former one works; "none" after a leak.
  #   passwordSecret: ""     # A Secret of your own, with the key `password`.

service:
  type: ClusterIP
  port: 6379
  annotations: {}
  extraNames: []      # Further DNS names or addresses for the gateways' certificates.
  ipFamilyPolicy: ""  # Such as PreferDualStack.
  ipFamilies: []      # Such as [IPv6]. Default: the cluster's first family.
clusterDomain: cluster.local

networkPolicy:        # Limits who reaches the pods. Both lists default to the pods of this namespace.
  enabled: false
  clients: []         # Peers as in a NetworkPolicy: podSelector, namespaceSelector or ipBlock.
  metrics: []

gateway:
  memory: 256Mi       # For requests and replies. The process takes up to 1.25 times this, plus 128Mi.
  extraArgs: []       # Options of avocado-gateway, such as --tls-min-version=1.2 or --proxy-from=10.0.0.0/24.

backup:
  # `auto` is 6h if the cluster is durable or has `s3.url`. In enclaves the owner's policy decides.
  every: auto         # Or such as 1h, or "" for none. Without `s3.url`, backups stay on the volumes of the CAS.
  keep: 7
  s3:
    url: ""                # s3://BUCKET/PREFIX
    endpoint: ""           # https://HOST
    region: us-east-1
    credentialsSecret: ""  # With AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. None for a web identity.
    caSecret: ""           # With ca.crt, for a server with a private CA.

# Fills a new cluster before applications can write. Uses the endpoint and credentials above.
restore:
  from: ""            # s3://BUCKET/PREFIX/ for the newest backup, or the URL of one.
  keySecret: ""       # With the recovery.key and ca.crt of the cluster that took it.

monitoring:           # Objects of the Prometheus Operator.
  podMonitor: false
  prometheusRule: false
  labels: {}
  exporter:           # Serves the metrics of a cluster in enclaves.
    inviteSecret: ""  # Turns it on. With the key `invite`, from `avocado client add monitor status:`.
    storage: 1Gi      # For its login, which takes a few KiB. Fixed once it runs.
    resources: {}     # Default: those of controllerPod.

approval: automatic   # With "manual", nodes run a new image only once the policy admits it.
holdLevel: false      # Keeps the format level after an upgrade, so that it can be rolled back.

# Runs the cluster in enclaves. `avocado owner init --kubernetes` writes the first two values.
# The owner then approves each image from outside, whatever `approval` says.
attestation:
  evidence: ""        # sgx, or emulated to rehearse without protection. Fixed at the installation.
  owner: ""           # The fingerprint of the owner's key.
  aesmd:              # Intel's quoting service, for sgx. Set either `image` or `hostPath`.
    image: ""         # Runs it in each pod.
    configMap: ""     # For `image`: with sgx_default_qcnl.conf, which names your PCCS.
    hostPath: ""      # The folder of the hosts' own socket. The level `restricted` forbids that.
  deviceGroups: []    # The ids of the groups that own /dev/sgx_enclave and /dev/sgx_provision.
  collateral:         # Where the pods of the CAS fetch it.
    pcs: https://api.trustedservices.intel.com
    rootCrl: https://certificates.trustedservices.intel.com/IntelSGXRootCA.der  # "" with a PCCS.
    tcbUpdate: standard
    caSecret: ""      # With ca.crt, for a PCCS with a private CA.
  emulation:          # For emulated.
    platformSecret: ""  # With the files of the platform folder of `avocado attest found`.
    seccompProfile: ""  # A profile on the hosts that lets gramine-direct start, or Unconfined.

casService:           # Leads to the first member of the CAS, for the owner and for `avocado verify`.
  type: ClusterIP
  annotations: {}

# Where all pods may run.
nodeSelector: {}
tolerations: []
priorityClassName: ""

commonLabels: {}      # For all objects and pods. The chart's own labels win.
podLabels: {}
podAnnotations: {}
extraVolumes: []
extraVolumeMounts: [] # This and the next are for the main container of each pod.
extraEnv: []

serviceAccount:
  annotations: {}     # Such as eks.amazonaws.com/role-arn.
  names: {controller: "", cas: "", node: ""}  # Accounts of your own, in place of the chart's.

# The pods' user and group own the volumes, so both values are fixed at the installation.
openShift: false        # Leaves the choice of user and group to OpenShift.
podSecurityContext: {}  # Replaces keys of the chart's, such as runAsUser and fsGroup.

nodePods:
  terminationGracePeriodSeconds: 3600  # How long a deleted pod may serve on while it is needed.
  resources: {}       # Default: requests that follow from the memory and the workers, and no limit.
  runtimeClassName: ""
casPods:
  resources:
    requests: {cpu: 50m, memory: 256Mi}
controllerPod:        # Also for the small containers in the pods of the CAS.
  resources:
    requests: {cpu: 10m, memory: 64Mi}
