# For `bench/bench-latency leaders`: a copy in each region of wan3, and nothing about leaders.
policies:
  default: { store_in: ["*"], spread: region, shards: 16 }
bindings:
  "default/": default
