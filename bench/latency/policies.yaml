# For bench/bench-latency: a copy in each region of wan3.
policies:
  many: { store_in: ["*"], spread: region }
  one: { store_in: ["*"], spread: region, shards: 1 }
  near: { store_in: ["*"], spread: region, reads: { local_in: [us, eu] } }
bindings:
  "many/": many
  "one/": one
  "near/": near
