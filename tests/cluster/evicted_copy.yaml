# For test_evicted_copy. A deletion makes the leader trim its log within erase_within.
policies:
  p: { store_in: ["*"], copies: 3, shards: 1, erase_within: 10s, read_from: ["*"], write_from: ["*"] }
  q: { store_in: ["*"], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"] }
  wide: { store_in: ["*"], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"] }
  strict: { store_in: [lan-a], copies: 2, shards: 1, read_from: ["*"], write_from: ["*"] }
bindings:
  p/: p
  q/: q
  wide/: wide
  strict/: strict
