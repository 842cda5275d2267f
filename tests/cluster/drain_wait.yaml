policies:
  pair: { store_in: ["*"], copies: 2, shards: 1 }
  trio: { store_in: ["*"], copies: 3, shards: 1 }
bindings:
  "pair/": pair
  "trio/": trio
