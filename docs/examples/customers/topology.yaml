regions:
  berlin: { place: eu/de/berlin }
  paris: { place: eu/fr/paris }
rtt_ms:
  - [berlin, paris, 20]
inside_ms: 0
