# de and us have the default transit, and neither may be read from the other's region.
policies:
  de: { store_in: [lan/lan-a], copies: 1, shards: 2 }
  us: { store_in: [lan/lan-b], copies: 1, shards: 1 }
  wide: { store_in: ["*"], copies: 3, shards: 1 }
bindings:
  "cust/": { subject: segment, among: [de, us] }
  "staff/": { subject: tag, among: [wide, de], default: wide }
