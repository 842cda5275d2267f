policies:
  open: { store_in: [lan], shards: 2 }
  a: { store_in: [lan], shards: 1 }
  b: { store_in: [lan], shards: 1 }
bindings:
  "": open
  "cust/": { subject: segment, among: [a, b], default: a, directory: open }
