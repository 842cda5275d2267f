# One copy each keeps the cluster small. lan-b may use health's keys, and lan-c may not.
policies:
  health:
    store_in: [lan/lan-a]
    read_from: [lan/lan-a, lan/lan-b]
    write_from: [lan/lan-a, lan/lan-b]
    transit: any
    copies: 1
    shards: 1
    access_log: true
  plain: { store_in: [lan/lan-a], copies: 1, shards: 1 }
bindings:
  "doc/": health
  "pat/": { subject: segment, among: [health], default: health }
  "plain/": plain
