# For test_large_values.
policies:
  default: { store_in: ["*"], shards: 1 }
  a: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  b: { store_in: [lan/lan-b], copies: 1, shards: 1, read_from: [lan], write_from: [lan] }
  closed: { store_in: [lan/lan-b], copies: 1, shards: 1 }
bindings:
  "": default
  "closed/": closed
  "cust/": { subject: segment, among: [a, b], directory: default }
