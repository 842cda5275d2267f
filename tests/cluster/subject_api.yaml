# For test_subject_api.
policies:
  ie: { store_in: [eu], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"] }
  us: { store_in: [us], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"] }
  closed: { store_in: [eu], copies: 1, shards: 1, read_from: [eu], write_from: [eu] }
  inbox: { store_in: [eu], copies: 1, shards: 1, read_from: [eu], write_from: ["*"] }
bindings:
  "cust/": { subject: segment, among: [ie, us] }
  "pat/": { subject: key, among: [closed, us], default: us }
  "drop/": { subject: key, among: [inbox, us], default: inbox }
