# For test_receipt. The default erase_within of 24 h keeps periodic erasure out of the test.
policies:
  west: { store_in: [eu, us], copies: 3, spread: node, shards: 2, read_from: ["*"], write_from: [eu] }
  roaming: { store_in: ["*"], copies: 3, spread: region, shards: 1, read_from: ["*"], write_from: ["*"] }
bindings:
  "cust/": west
  "any/": roaming
