# Each node has the only copy of one shard of `single`.
policies:
  single: { store_in: ["*"], copies: 1, read_from: ["*"], write_from: ["*"], shards: 3 }
  other: { store_in: [lan-a], copies: 1, shards: 1 }
bindings:
  "other/": other
  "": single
