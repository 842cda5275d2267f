# For test_evicted_copy. A deletion makes the leader trim its log within erase_within.
policies:
  p: { store_in: ["*"], copies: 3, shards: 1, erase_within: 10s, read_from: ["*"], write_from: ["*"] }
bindings:
  "": p
