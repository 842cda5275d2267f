# One shard holds all subjects, and every node has a copy of it.
x-open: &open { copies: 3, shards: 1, store_in: [lan], read_from: ["*"], write_from: ["*"], transit: any }
policies:
  home: { <<: *open }
  directory: { <<: *open }
bindings:
  "cust/": { subject: segment, among: [home], default: home, directory: directory }
