# Install one release per region, each in its own namespace. README.md has the steps.
# `domctl cluster prepare` writes `cluster`, `place` and `nodes`.

# Required. The cluster's name, as in the certificates.
cluster: ""
# Required. The region's place, such as eu/ie/eu-west-1.
place: ""
# The region's nodes, as { name: n1, zone: eu-west-1a }. A zone is a value of the label topology.kubernetes.io/zone.
# Pod domicile-node-NAME-0 reads its configuration, certificate and keys from the Secret domicile-node-NAME.
nodes: []

# Without a topology file, set these in place of `nodes`. Pod domicile-ZONE-N is then the node PLACE/ZONE/nN, and reads
# node.crt, node.key and cas.pem from the Secret that has the pod's name.
zones: []
nodesPerZone: 1
# Addresses of existing nodes, the same in every region. A node that finds only itself here waits for
# `domctl cluster init`.
join: []

# Listen on IPv6 too. Set it if the pods have no IPv4 address.
ipv6: false
# The HTTP port has TLS. With `nodes`, `cluster prepare` sets this from the setting http.tls.
httpTls: false
# Refuse an upgrade that omits a node whose StatefulSet exists. Helm would delete its pod, whatever the disruption budget says.
protectNodes: false
# The Vault role of the pods' service account. With it, Vault's Agent injector supplies the token for `vault:` keys.
vaultRole: ""
# Value of the machines' topology.kubernetes.io/region label. Defaults to the last component of `place`.
regionLabel: ""
# Nodes advertise POD.domicile.NAMESPACE.svc.DOMAIN.
clusterDomain: cluster.local

image:
  repository: domicile
  tag: ""                       # Defaults to the chart's appVersion.
  pullSecrets: []               # Names of Secrets.

storage:
  size: 100Gi
  className: ""                 # Defaults to the cluster's default class.
  accessMode: ReadWriteOncePod  # Use ReadWriteOnce if the driver lacks it.

resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }

# Names of existing Secrets. The chart creates none, so no secret is stored in a Helm release.
# Each is mounted at /etc/domicile/secrets/NAME.
secrets:
  http: http                    # `token`: the HTTP bearer token.
  crl: crl                      # `crls.pem`: certificate revocation lists. May be empty.
  encryption: ""                # `key`: the outer key. Turns on encryption at rest. Not with `nodes`.
  backup: ""                    # `credentials.json`: S3 credentials for targets with --node-credentials.
  extra: []                     # For files that `settings` names.

# More settings of domiciled.yaml, written as nested maps. Those that the chart sets are refused, but `encryption.key`
# may replace the default. With `nodes`, put them in the topology file instead.
settings: {}
# More ports of the `clients` Service, such as { redis: 7479 }. Turn their listeners on in `settings`.
clientPorts: {}

monitoring:
  # Also create a ScrapeConfig for the Prometheus Operator, with these labels for its scrapeConfigSelector.
  scrapeConfig: false
  labels: {}

# Run the pod `ops`, which has domctl. With `nodes`, copy the administrator's files into it; they stay in memory.
# Otherwise it has the administrator certificate in the Secret `ops`. Delete the pod before you change the image or the chart.
ops: false
# The volume claim of a removed node. `ops` mounts it at /mnt, so that you can copy its ledger.
opsClaim: ""

# For the nodes' pods.
serviceAccountName: ""          # An existing account, such as one with a cloud role for backups.
priorityClassName: ""
nodeSelector: {}
tolerations: []
podAnnotations: {}
