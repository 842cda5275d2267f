# Clients in lan-b may not touch acct/eu/, and may only read rate/.
policies:
  eu: { store_in: [lan/lan-a], copies: 1, shards: 2 }
  us: { store_in: [lan/lan-b], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"], transit: any }
  rates: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: ["*"] }
bindings:
  "acct/us/": us
  "transfer/": us
  "acct/eu/": eu
  "rate/": rates
  "cust/": { subject: segment, among: [eu, us], default: eu }
