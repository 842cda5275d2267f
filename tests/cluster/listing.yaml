# Two homes with the default transit, neither of which the other's region may read.
policies:
  de: { store_in: [lan/lan-a], copies: 1, shards: 2 }
  us: { store_in: [lan/lan-b], copies: 1, shards: 1 }
bindings:
  "cust/": { subject: segment, among: [de, us] }
