# One shard with three copies, which only lan-a and lan-b may read.
policies:
  all: { store_in: ["*"], copies: 3, shards: 1, read_from: [lan/lan-a, lan/lan-b], write_from: ["*"] }
bindings:
  "": all
