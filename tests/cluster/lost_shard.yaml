# Each node has the only copy of one shard.
policies:
  single: { store_in: ["*"], copies: 1, read_from: ["*"], write_from: ["*"], shards: 3 }
bindings:
  "": single
