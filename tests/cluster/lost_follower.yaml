# Without its follower, a leader keeps its lease but commits nothing.
policies:
  pairs: { store_in: ["*"], copies: 2, lead_in: [lan/lan-a], read_from: ["*"], write_from: ["*"], shards: 4 }
bindings:
  "": pairs
