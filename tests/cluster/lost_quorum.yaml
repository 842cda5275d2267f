# Three copies, one in each region. With one node a region, losing two nodes takes every shard and meta.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"], shards: 3 }
bindings:
  "": open
