# One shard, of which every node has a copy.
policies:
  one: { copies: 3, shards: 1, store_in: [lan], read_from: ["*"], write_from: ["*"], transit: any }
bindings:
  "": one
