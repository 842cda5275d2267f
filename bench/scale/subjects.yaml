# Each home has its three copies in one region. The directory is generated, with one copy per region.
x-home: &home { copies: 3, shards: 4, read_from: ["*"], write_from: ["*"] }
policies:
  eu: { <<: *home, store_in: [eu] }
  us: { <<: *home, store_in: [us] }
  ap: { <<: *home, store_in: [ap] }
bindings:
  "plain/": eu
  "cust/": { subject: segment, among: [eu, us, ap] }
  "data/": { subject: segment, among: [eu, us, ap], default: eu }
