# For test_residency_steps: keys of eu only, and a customer's, which move to another continent.
policies:
  eu-only: { store_in: [eu], copies: 3, spread: zone, read_from: [eu], write_from: [eu] }
  customer-eu: { store_in: [eu], copies: 3, spread: zone, read_from: [eu, us], write_from: [eu, us] }
  customer-us: { store_in: [us], copies: 3, spread: zone, read_from: [eu, us], write_from: [eu, us] }
  default: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"] }
bindings:
  "pat/eu/": eu-only
  "cust/": customer-eu
  "": default
