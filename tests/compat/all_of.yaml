policies:
  all: { store_in: ["*"], ack: { all_of: [lan/lan-b] }, shards: 1 }
bindings:
  "": all
