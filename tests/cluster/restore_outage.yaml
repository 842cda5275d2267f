policies:
  default: { store_in: [lan], copies: 3, shards: 1 }
  moving: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  unbound: { store_in: [lan/lan-c], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  deleted: { store_in: [lan/lan-c], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
bindings:
  "": default
  "m/": moving
  "u/": unbound
  "d/": deleted
