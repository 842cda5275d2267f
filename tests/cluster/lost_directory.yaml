# Each node has the only copy of one of the directory's shards.
policies:
  directory: { store_in: ["*"], copies: 1, read_from: ["*"], write_from: ["*"], shards: 3 }
  a: { store_in: [lan/lan-a], copies: 1, read_from: ["*"], write_from: ["*"], shards: 1, transit: any }
  b: { store_in: [lan/lan-b], copies: 1, read_from: ["*"], write_from: ["*"], shards: 1, transit: any }
bindings:
  "cust/": { subject: segment, among: [a, b], directory: directory }
