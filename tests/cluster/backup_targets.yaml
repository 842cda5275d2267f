# One policy for each of two jurisdictions of erase_map.yaml.
policies:
  eu: { store_in: [eu], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"] }
  us: { store_in: [us], copies: 1, shards: 2, read_from: ["*"], write_from: ["*"] }
bindings:
  "eu/": eu
  "us/": us
