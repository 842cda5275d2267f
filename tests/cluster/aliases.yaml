x-home: &home { copies: 1, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
policies:
  eu: { <<: *home, store_in: [eu] }
  us: { <<: *home, store_in: [us] }
  staff-directory: { <<: *home, store_in: [ap] }
bindings:
  "cust/": { subject: segment, among: [eu, us] }
  "staff/": { subject: segment, among: [eu, us], directory: staff-directory }
