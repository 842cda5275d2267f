# The cluster that test_restore_cluster restores into, with three nodes in each region.
regions:
  eu-west-3: { place: eu/fr/eu-west-3 }
  us-east-1: { place: us/us-east-1 }
rtt_ms:
  - [eu-west-3, us-east-1, 0]
inside_ms: 0
