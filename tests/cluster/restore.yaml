policies:
  eu: { store_in: [eu], shards: 2 }
  us: { store_in: [us], copies: 1, shards: 2, read_from: ["*"], write_from: [eu] }
  world: { store_in: ["*"], shards: 1 }
bindings:
  "": world
  "eu/": eu
  "us/": us
  "cust/": { subject: segment, among: [eu, us], directory: world }
