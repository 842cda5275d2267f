# For test_watch: keys that all may follow, and some that only one region may read.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"] }
  closed: { store_in: ["*"], copies: 3, spread: region, read_from: [lan/lan-a], write_from: ["*"] }
bindings:
  "": open
  "closed/": closed
