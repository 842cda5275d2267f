# Only lan-b stores these keys, so the node in lan-a forwards every request. lan-c may not use those of `customers`,
# but `visitors` lets it read the directory.
policies:
  customers:
    store_in: [lan/lan-b]
    read_from: [lan/lan-a, lan/lan-b]
    write_from: [lan/lan-a, lan/lan-b]
    transit: any
    copies: 1
    shards: 1
    access_log: true
  visitors: { store_in: [lan/lan-b], read_from: ["*"], write_from: ["*"], transit: any, copies: 1, shards: 1 }
bindings:
  "doc/": customers
  "cust/": { subject: segment, among: [customers, visitors], default: customers }
