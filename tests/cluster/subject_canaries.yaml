x-home: &home { copies: 2, shards: 2, read_from: ["*"], write_from: ["*"], transit: any }
policies:
  eu: { <<: *home, store_in: [eu] }
  us: { <<: *home, store_in: [us] }
  ap: { <<: *home, store_in: [ap] }
bindings:
  "cust/": { subject: segment, among: [eu, us, ap] }
