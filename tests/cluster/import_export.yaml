policies:
  a: { store_in: [lan/lan-a], copies: 1, shards: 2, read_from: [lan], write_from: [lan] }
  b: { store_in: [lan/lan-b], copies: 1, shards: 2, read_from: [lan], write_from: [lan] }
  closed: { store_in: [lan/lan-c], copies: 1, shards: 1 }
  brief: { store_in: ["*"], shards: 1, ttl: 1h }
  default: { store_in: ["*"], shards: 2 }
bindings:
  "": default
  "brief/": brief
  "mixed/closed/": closed
  "cust/": { subject: segment, among: [a, b] }
  "csv/cust/": { subject: segment, among: [a, b] }
  "jsonl/cust/": { subject: segment, among: [a, b] }
