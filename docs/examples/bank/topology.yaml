regions:
  frankfurt: { place: eu/de/frankfurt }
  virginia: { place: us/virginia }
rtt_ms:
  - [frankfurt, virginia, 90]
inside_ms: 0
