# For bench-large: one shard, so that the small operations share the large value's log.
policies:
  default: { store_in: ["*"], shards: 1 }
bindings:
  "": default
