policies:
  a: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  b: { store_in: [lan/lan-b], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  default: { store_in: ["*"], shards: 2 }
bindings:
  "": default
  "cust/": { subject: segment, among: [a, b] }
