# Three copies, one a region; open to every client. Under local/ each copy answers strong reads alone.
policies:
  open: { store_in: ["*"], shards: 2, copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"] }
  local: { store_in: ["*"], shards: 2, copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"], reads: local }
bindings:
  "": open
  "local/": local
