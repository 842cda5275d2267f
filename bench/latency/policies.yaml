# For bench/bench-latency: a copy in each region of wan3, and the leaders in the middle one.
policies:
  many: { store_in: ["*"], spread: region, lead_in: [eu] }
  one: { store_in: ["*"], spread: region, lead_in: [eu], shards: 1 }
  near: { store_in: ["*"], spread: region, lead_in: [eu], reads: { local_in: [us, eu] } }
bindings:
  "many/": many
  "one/": one
  "near/": near
