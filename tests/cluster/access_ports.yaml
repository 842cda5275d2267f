# The tests connect to lan-a, which serves near/ itself and forwards far/ and the subjects in lan-b.
policies:
  near: { store_in: [lan/lan-a], copies: 1, shards: 1 }
  far: { store_in: [lan/lan-b], copies: 1, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
bindings:
  "near/": near
  "far/": far
  "cust/": { subject: segment, among: [near, far] }
