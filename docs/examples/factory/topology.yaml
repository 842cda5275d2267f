regions:
  plant: { place: eu/de/plant }
  hq: { place: us/hq }
rtt_ms:
  - [plant, hq, 90]
inside_ms: 0
