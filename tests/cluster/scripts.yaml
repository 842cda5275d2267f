# Two shards that every region may use, and one that stays in the EU.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"], shards: 1 }
  other: { store_in: ["*"], copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"], shards: 1 }
  eu: { store_in: [eu], copies: 1, read_from: [eu], write_from: [eu], shards: 1, access_log: true }
bindings:
  "": open
  "other/": other
  "eu/": eu
