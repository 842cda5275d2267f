policies:
  a: { store_in: [lan/lan-a], copies: 1, shards: 2, read_from: [lan], write_from: [lan] }
  b: { store_in: [lan/lan-b], copies: 1, shards: 2, read_from: [lan], write_from: [lan] }
  c: { store_in: [lan/lan-c], copies: 1, shards: 2 }
  default: { store_in: ["*"], shards: 2 }
bindings:
  "": default
  "cust/": { subject: segment, among: [a, b] }
