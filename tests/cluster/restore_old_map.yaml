# The cluster that test_restore_cluster destroys.
regions:
  eu-west-1: { place: eu/ie/eu-west-1 }
  eu-central-1: { place: eu/de/eu-central-1 }
  eu-north-1: { place: eu/se/eu-north-1 }
  us-east-1: { place: us/us-east-1 }
rtt_ms:
  - [eu-west-1, eu-central-1, 0]
  - [eu-west-1, eu-north-1, 0]
  - [eu-west-1, us-east-1, 0]
  - [eu-central-1, eu-north-1, 0]
  - [eu-central-1, us-east-1, 0]
  - [eu-north-1, us-east-1, 0]
inside_ms: 0
