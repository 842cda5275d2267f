# lan-a's node may serve both homes. Clients in lan-b may use only us.
policies:
  de: { store_in: [lan/lan-a], copies: 1, shards: 2 }
  us: { store_in: [lan/lan-b], copies: 1, shards: 2, read_from: [lan], write_from: [lan], transit: any }
bindings:
  "cust/": { subject: segment, among: [de, us] }
