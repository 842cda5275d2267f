regions:
  eu-west-1: { place: eu/ie/eu-west-1, at: [53.3498053, -6.2603097], tags: &aws cloud=aws }
  us-east-1: { place: us/us-east-1, tags: *aws }
rtt_ms:
  - [eu-west-1, us-east-1, 68ms]
