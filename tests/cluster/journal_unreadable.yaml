# Only the node in lan-a has the keys under single/.
policies:
  open: { store_in: ["*"], copies: 3, shards: 1, read_from: ["*"], write_from: ["*"] }
  single: { store_in: [lan/lan-a], copies: 1, shards: 1, read_from: ["*"], write_from: ["*"] }
bindings:
  "": open
  "single/": single
