policies:
  all: { store_in: ["*"], ack: majority, lead_in: [lan/lan-a], read_from: ["*"], write_from: ["*"], shards: 2 }
bindings:
  "": all
