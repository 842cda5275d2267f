# Five regions, so that meta outlives any two nodes.
regions:
  de1: { place: eu/de1 }
  de2: { place: eu/de2 }
  de3: { place: eu/de3 }
  us1: { place: us/us1 }
  us2: { place: us/us2 }
rtt_ms:
  - [de1, de2, 0]
  - [de1, de3, 0]
  - [de1, us1, 0]
  - [de1, us2, 0]
  - [de2, de3, 0]
  - [de2, us1, 0]
  - [de2, us2, 0]
  - [de3, us1, 0]
  - [de3, us2, 0]
  - [us1, us2, 0]
inside_ms: 0
