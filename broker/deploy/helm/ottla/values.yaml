# The number of pods. Each is a broker, and its ordinal is its node id. Change it with `helm upgrade`,
# not with `kubectl scale`. New brokers are filled automatically. Before you lower it, empty each
# broker that goes with `ottla cluster decommission ID`, or the upgrade is refused.
replicas: 3

# The number of pods, from ordinal 0, that are also controllers: 1, 3, 5 or 7. It is fixed at the
# first start.
controllers: 3

# Runs the controllers in pods of their own instead, with node ids from 1000. It is fixed at the
# first start.
dedicatedControllers:
  enabled: false
  size: 5Gi
  # The default is `resources`.
  resources: {}

# The id with which empty volumes are formatted. By default it is derived from the namespace and the
# name of the StatefulSet. It is fixed at the first start.
clusterId: ""

image:
  repository: ottla
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Keys of server.properties, for all nodes. A change restarts the pods one by one. Quote numbers of
# more than 15 digits.
config: {}
#  num.partitions: 6
#  log.retention.hours: 72
#  remote.log.storage.system.enable: true
#  ottla.remote.storage.url: s3://my-bucket/ottla

# TLS on all ports, SCRAM-SHA-512 logins for clients, mutual TLS between the pods, and ACLs.
# `enabled` cannot change while the cluster runs.
security:
  enabled: false
  # An existing Secret with one certificate for all pods. It must be valid for servers and clients,
  # and name *.NAME-headless.NAMESPACE.svc.cluster.local and NAME.NAMESPACE.svc.cluster.local.
  tlsSecret: ""
  # Its entries: the key followed by its certificate chain, and the trusted authorities, in PEM.
  # The defaults are the names that cert-manager uses.
  keyStoreKey: tls-combined.pem
  trustStoreKey: ca.crt
  # The subject of that certificate. It is a super user.
  nodePrincipal: User:CN=node
  # Further super users, such as User:admin.
  superUsers: []

# A listener for clients outside Kubernetes, with one Service for each broker.
external:
  enabled: false
  # LoadBalancer, NodePort, or ClusterIP behind a gateway of your own.
  type: LoadBalancer
  # The name at which clients reach a broker, such as kafka-{id}.example.com. With NodePort, all
  # brokers may share one name. With security, the certificate must have these names.
  host: ""
  port: 9095
  # With NodePort: the port of broker 0, which those of the others follow.
  firstNodePort: 30092
  # For each Service, with {id} replaced, as for external-dns.
  annotations: {}
  loadBalancerSourceRanges: []
  # Without security, everyone who reaches the listener has full access.
  allowPlaintext: false

# Takes each broker's rack from a label of its machine, and spreads the pods over the label's values.
# The chart then creates a ClusterRole that may read nodes, whose token only an init container gets.
racks:
  enabled: false
  nodeLabel: topology.kubernetes.io/zone

# The schema registry, on port 8081 of the bootstrap Service.
registry:
  enabled: false

# Further volumes of every pod, as for a keytab, in the forms of `volumes` and `volumeMounts`.
extraVolumes: []
extraVolumeMounts: []

# Further environment variables, in the form of a container's `env`.
env: []
#  - name: OTTLA_LOG_FORMAT
#    value: json
#  - name: AWS_SECRET_ACCESS_KEY
#    valueFrom: {secretKeyRef: {name: bucket, key: secret}}

# An existing ServiceAccount, for the workload identity with which the pods reach an object store.
serviceAccountName: ""

# Kubernetes does not allow a change of these in an existing StatefulSet.
persistence:
  size: 20Gi
  # The volumes of each broker. Each has this size, and is one log directory.
  disks: 1
  # The default is the cluster's default class.
  storageClass: ""

# The page cache counts towards a memory limit, and consumers read from it.
resources:
  requests:
    cpu: 250m
    memory: 512Mi

# How long a terminating pod waits until it can stop without losing the quorum or taking a partition
# below min.insync.replicas. It then stops anyway. The grace period is derived from this.
safeStopTimeoutSeconds: 300

# `required` gives each broker a machine of its own, and leaves a pod pending if there are too few.
# `preferred` then lets pods share one, whose loss may take every replica. `affinity` replaces both.
antiAffinity: required
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise every start changes the owner of every segment.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# A PodMonitor for the Prometheus Operator, with the labels that the shipped alert rules expect.
podMonitor:
  enabled: false
  interval: 15s
  # With security: a Secret with the `username` and `password` of a user who may describe all topics
  # and groups. Without one, the metrics that name a topic or a group are missing.
  loginSecret: ""
  labels: {}

# A CronJob that runs `ottla backup create`, and after each success `ottla backup prune`.
backup:
  enabled: false
  schedule: "0 * * * *"
  # The bucket and prefix, such as s3://my-bucket/prod. Each cluster needs its own prefix.
  url: ""
  # The age at which a backup is pruned. An empty value keeps all.
  keep: 30d
  # The store's options that are no secrets, such as `region`, for both commands.
  storeOptions: {}
  # Further flags of `create`, such as --throttle.
  extraArgs: []
  # The store's credentials, in the forms of a container's `env` and `envFrom`. The nodes' `env` does
  # not apply.
  env: []
  envFrom: []
  # An existing ServiceAccount, for the workload identity with which the job reaches the store.
  serviceAccountName: ""
  # An existing Secret whose entry `key` signs the manifests and encrypts the users. Without one, the
  # users are left out.
  keySecret: ""
  # An existing Secret whose entry `client.properties` has the job's login. `security.enabled` needs
  # it, and mounts the trusted authorities at /etc/ottla-tls/ca.crt.
  clientConfigSecret: ""
  resources:
    requests:
      cpu: 250m
      memory: 256Mi

clusterDomain: cluster.local

# Replaces the name of the StatefulSet, with which the names of all other objects start.
fullnameOverride: ""
