# A production cluster: six nodes in three regions, with every protection on.
# docs/operations/install.md installs it, and docs/reference/topology.md describes each key.
# It holds no secret, so keep it under version control.
cluster: acme

# `keys` gives a policy its own encryption key in a region. Withdrawing that key locks only that policy.
# In place of `generate`, which creates key files, you can name a key in the region's Vault or HSM.
regions:
  eu-west-1: { place: eu/ie/eu-west-1, at: [53.35, -6.26], keys: { eu: generate } }
  eu-central-1: { place: eu/de/eu-central-1, at: [50.11, 8.68], keys: { eu: generate } }
  us-east-1: { place: us/us-east-1, at: [38.95, -77.45], keys: { us: generate } }

# The first node initializes the cluster, so keep it first. Each jurisdiction has three zones, for three copies.
nodes:
  n1: { region: eu-west-1, zone: a, address: n1.example.net }
  n2: { region: eu-central-1, zone: a, address: n2.example.net }
  n3: { region: us-east-1, zone: a, address: n3.example.net }
  n4: { region: eu-west-1, zone: b, address: n4.example.net }
  n5: { region: us-east-1, zone: b, address: n5.example.net }
  n6: { region: us-east-1, zone: c, address: n6.example.net }

# Keys of domiciled.yaml, for every node. A region or a node can override them with its own `settings`.
settings:
  http: { listen: 127.0.0.1:7471 } # The console and metrics.
  # encryption: { key: "vault:https://vault.example.net:8200/transit/domicile", vault_token_file: /run/vault/token }

# Every node encrypts its files. Its own key covers whatever has no regional key, and is a generated file unless its
# settings name another.
encryption: true

# Nodes act only on rules that an administrator has signed. Each region gets an operator certificate.
signed_rules: true

x-protected: &protected
  copies: 3
  shards: 8
  encrypted: true # Never store the data on a node without a key.
  access_log: true # Record who reads and writes it.

# An owner must approve any change that lets the policy's data go somewhere new.
# To survive the loss of a region, a policy needs three regions inside its store_in, and `spread: region`.
policies:
  eu: { <<: *protected, store_in: [eu], spread: zone, owners: [eu-west-1, eu-central-1] }
  us: { <<: *protected, store_in: [us], spread: zone, owners: [us-east-1] }
  global: { <<: *protected, store_in: ["*"], spread: region }
  # Finds each customer's home. It holds keyed hashes, and no names or values.
  cust-directory: { store_in: [eu, us], copies: 3, spread: region, shards: 8, reads: local, encrypted: true }

bindings:
  "eu/": eu
  "us/": us
  # Each customer, such as cust/42, has a home of their own.
  "cust/": { subject: segment, among: [eu, us], directory: cust-directory }
  "": global

# Whatever is not granted here is denied. Each admin: and client: principal gets a certificate.
access:
  enabled: true
  require_erase: true # No restore undoes an erasure, so `write` alone must not allow one.
  principals:
    admin:operator: { role: admin } # The certificate that `cluster up` uses.
    admin:auditor: { role: auditor }
    token:console: { role: auditor }
    client:app: # The application, with one certificate for each region. Residency rules still apply.
      grants:
        "": [read, write]
        "cust/": [read, write, home, erase] # It may erase a customer, but nothing else.
    client:dpo: # The data protection officer, who may also erase keys and prefixes, and place legal holds.
      grants:
        "": [read, write, home, erase, hold]
    client:auditor: # For the auditor's report on a customer: the names of keys and aliases, but no values.
      grants:
        "cust/": [list]

# The secrets of HTTP tokens and Redis users. `cluster prepare` creates missing files in secrets/.
credentials:
  token:console: secrets/console.token

# A policy is backed up only to a target whose place it allows. A directory must be shared by the nodes near it.
backup:
  eu:
    url: file:///mnt/backup/eu
    # url: s3://acme-backup-eu/domicile?region=eu-central-1
    # credentials_file: /etc/acme/s3-eu.credentials
    place: eu/de
    key_file: secrets/backup-eu.key
    every: 1h
    full_every: 7d
    keep: 30d
  us:
    url: file:///mnt/backup/us
    place: us
    key_file: secrets/backup-us.key
    every: 1h
    full_every: 7d
    keep: 30d
