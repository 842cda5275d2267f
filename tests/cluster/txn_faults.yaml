# For test_txn_faults.
policies:
  a: { store_in: [eu], spread: region, shards: 2 }
  b: { store_in: [eu], spread: region, shards: 1 }
  local: { store_in: [eu], spread: region, shards: 1, reads: local }
bindings:
  "": a
  "b/": b
  "local/": local
  "cust/": { subject: segment, among: [b, local], default: b, directory: a }
