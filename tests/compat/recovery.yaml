# Without lan-b and lan-c, `open` has no leader. The leader of `pair` keeps its lease but commits nothing.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"], shards: 1 }
  pair: { store_in: [lan/lan-a, lan/lan-c], copies: 2, lead_in: [lan/lan-a], read_from: ["*"], write_from: ["*"], shards: 1 }
bindings:
  "": open
  "pair/": pair
