policies:
  default: { store_in: ["*"], shards: 2, read_from: [lan], write_from: [lan] }
  a: { store_in: [lan/lan-a], copies: 1, shards: 1 }
  b: { store_in: [lan/lan-b], copies: 1, shards: 1 }
bindings:
  "": default
  "a/": a
  "cust/": { subject: segment, among: [a, b], directory: default }
