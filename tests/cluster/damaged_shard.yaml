policies:
  three: { store_in: ["*"], copies: 3, read_from: ["*"], write_from: ["*"], shards: 1 }
  single: { store_in: [lan/lan-b], copies: 1, read_from: ["*"], write_from: ["*"], shards: 1, erase_within: 30s }
  pair: { store_in: [lan/lan-a, lan/lan-b], witness_in: [lan/lan-c], copies: 2, spread: region, read_from: ["*"], write_from: ["*"], shards: 1 }
  other: { store_in: ["*"], copies: 3, read_from: ["*"], write_from: ["*"], shards: 1 }
bindings:
  "three/": three
  "single/": single
  "pair/": pair
  "other/": other
