# Any delay puts the proxy between regions, which can cut links.
regions:
  dub: { place: eu/ie/dub }
  fra: { place: eu/de/fra }
  nyc: { place: us/ny/nyc }
rtt_ms:
  - [dub, fra, 3]
  - [dub, nyc, 5]
  - [fra, nyc, 5]
inside_ms: 0
