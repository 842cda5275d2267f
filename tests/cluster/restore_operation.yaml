policies:
  default: { store_in: [lan], copies: 2, shards: 1 }
  p: { store_in: [lan], copies: 2, shards: 1 }
bindings:
  "": default
  "p/": p
