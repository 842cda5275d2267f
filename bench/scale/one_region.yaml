# The topology of the `node` part.
regions:
  eu-west-1: { place: eu/ie/eu-west-1 }
rtt_ms: []
inside_ms: 0
