# For test_txn_faults. Any delay puts the proxy between regions, which can cut links.
regions:
  eu-west-1: { place: eu/ie/eu-west-1 }
  eu-central-1: { place: eu/de/eu-central-1 }
  eu-north-1: { place: eu/se/eu-north-1 }
rtt_ms:
  - [eu-west-1, eu-central-1, 3]
  - [eu-west-1, eu-north-1, 5]
  - [eu-central-1, eu-north-1, 3]
inside_ms: 0
