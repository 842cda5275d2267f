policies:
  eu: { store_in: [eu], copies: 3, spread: region, shards: 2 }
  german: { store_in: [eu/de], copies: 1, shards: 1, read_from: [eu], write_from: [eu] }
bindings:
  "": eu
  "de/": german
