policies:
  only-b: { store_in: [lan/lan-b], copies: 1, shards: 2 }
  default: { store_in: ["*"], shards: 2 }
bindings:
  "": default
