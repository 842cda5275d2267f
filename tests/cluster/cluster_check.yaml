# On cluster_check_map.yaml, losing two nodes in the EU takes only the quorums of `eu` and `plain`.
policies:
  eu: { store_in: [eu], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
  plain: { store_in: [eu], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
  us: { store_in: [us], copies: 1, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
  directory: { store_in: [us], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"], transit: any }
bindings:
  "plain/": plain
  "rebound/": plain
  "cust/": { subject: segment, among: [eu, us], directory: directory }
