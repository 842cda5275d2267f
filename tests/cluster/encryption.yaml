# For test_encryption, which replaces the word `false` to require encryption.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, shards: 1, read_from: ["*"], write_from: ["*"] }
  health:
    store_in: [lan/lan-a, lan/lan-b]
    witness_in: [lan/lan-c]
    lead_in: [lan/lan-a]
    copies: 2
    spread: region
    shards: 1
    encrypted: false
  single: { store_in: [lan/lan-a, lan/lan-c], copies: 1, shards: 2, erase_within: 1m, encrypted: false }
bindings:
  "open/": open
  "health/": health
  "single/": single
