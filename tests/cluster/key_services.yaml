# open is under the nodes' key, health under a key of its own in Vault, and bank under one in an HSM.
policies:
  open: &all { store_in: ["*"], copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"], shards: 2 }
  health: *all
  bank: *all
bindings:
  "": open
  "health/": health
  "bank/": bank
