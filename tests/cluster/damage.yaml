# The node with the failing disk is in lan-b, so it must forward its access records of `apart`.
policies:
  all: { store_in: ["*"], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"] }
  apart: { store_in: [lan/lan-a], copies: 1, shards: 1, access_log: true }
bindings:
  "": all
  "apart/": apart
