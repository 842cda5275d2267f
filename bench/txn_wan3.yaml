# For bench-txn: one shard per policy, with a copy in each region of wan3. Writes under local/ wait for all three.
policies:
  us: { store_in: ["*"], copies: 3, spread: region, shards: 1, lead_in: [us] }
  eu: { store_in: ["*"], copies: 3, spread: region, shards: 1, lead_in: [eu] }
  local: { store_in: ["*"], copies: 3, spread: region, shards: 1, lead_in: [eu], reads: local }
bindings:
  "us/": us
  "eu/": eu
  "local/": local
