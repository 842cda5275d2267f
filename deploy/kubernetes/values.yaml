# Install one release per region, each in its own namespace. README.md has the steps.

# Required. The cluster's name, as in the certificates.
cluster: ""
# Required. The region's place, such as eu/ie/eu-west-1.
place: ""
# Required. Values of the machines' topology.kubernetes.io/zone label, such as [eu-west-1a, eu-west-1b, eu-west-1c].
# Pod domicile-ZONE-N is the node PLACE/ZONE/nN. It reads its certificate from the Secret that has the pod's name.
zones: []
# Required. Addresses of existing nodes, the same in every region. A node that finds only itself here waits for
# `domctl cluster init`.
join: []

nodesPerZone: 1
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
  crl: crl                      # `crls.pem`: certificate revocation lists.
  encryption: ""                # `key`: the outer key. Turns on encryption at rest.
  backup: ""                    # `credentials.json`: S3 credentials for targets with --node-credentials.
  extra: []                     # For files that `settings` names.

# More settings of domiciled.yaml, written as nested maps. Those that the chart sets are refused, but `encryption.key`
# may replace the default.
settings: {}
# More ports of the `clients` Service, such as { redis: 7479 }. Turn their listeners on in `settings`.
clientPorts: {}

monitoring:
  # Also create a ScrapeConfig for the Prometheus Operator, with these labels for its scrapeConfigSelector.
  scrapeConfig: false
  labels: {}

# Run the pod `ops`, which has domctl and the administrator certificate in the Secret `ops`.
ops: false

# For the nodes' pods.
serviceAccountName: ""          # An existing account, such as one with a cloud role for backups.
priorityClassName: ""
nodeSelector: {}
tolerations: []
podAnnotations: {}
