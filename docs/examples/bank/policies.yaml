# Each account is stored only on its own side of the Atlantic. Both sides may transfer money.
policies:
  eu: { store_in: [eu], copies: 3, spread: zone, read_from: [eu, us], write_from: [eu, us] }
  us: { store_in: [us], copies: 3, spread: zone, read_from: [eu, us], write_from: [eu, us] }
bindings:
  "eu/": eu
  "us/": us
