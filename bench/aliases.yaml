# A lookup reads one replica, so single copies measure the same and load three times as fast.
x-open: &open { copies: 1, shards: 2, read_from: ["*"], write_from: ["*"], transit: any }
policies:
  home: { <<: *open, store_in: [lan/lan-b] }
  other: { <<: *open, store_in: [lan/lan-c] }
  directory: { <<: *open, store_in: [lan/lan-a] }
bindings:
  "cust/": { subject: segment, among: [home, other], default: home, directory: directory }
