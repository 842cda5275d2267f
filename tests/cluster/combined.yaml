# For test_redis_combined: two policies, whose keys every node may write and read.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"] }
  other: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"] }
bindings:
  "": open
