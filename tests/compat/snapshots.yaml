# Erasure trims the log within seconds, so a node that was down needs a snapshot.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"], erase_within: 10s }
bindings:
  "": open
