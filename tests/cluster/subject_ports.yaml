# lan-a's node may serve every home. Clients in lan-b may use us and only write to inbox, and those in lan-c nothing.
policies:
  de: { store_in: [lan/lan-a], copies: 1, shards: 2, access_log: { keep: 1d } }
  us: { store_in: [lan/lan-b], copies: 1, shards: 2, read_from: [lan/lan-a, lan/lan-b], write_from: [lan/lan-a, lan/lan-b], transit: any }
  inbox: { store_in: [lan/lan-a], copies: 1, shards: 1, write_from: [lan/lan-a, lan/lan-b], transit: any }
bindings:
  "cust/": { subject: segment, among: [de, us] }
  "drop/": { subject: key, among: [inbox, us], default: inbox }
