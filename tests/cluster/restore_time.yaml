policies:
  world: { store_in: ["*"], shards: 3 }
  a: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  b: { store_in: [lan/lan-b], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  homes: { store_in: [lan/lan-c], copies: 1, shards: 1, read_from: [lan], write_from: [lan], transit: any }
bindings:
  "": world
  "a/": a
  "b/": b
  "cust/": { subject: segment, among: [a, b], directory: homes }
