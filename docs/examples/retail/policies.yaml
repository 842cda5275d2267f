# Each region holds a share of the stock, which it sells without a WAN round trip and which others may take from.
# Orders never leave the region that took them.
policies:
  ie-stock: { store_in: [eu/ie], spread: zone, read_from: ["*"], write_from: ["*"], transit: any, shards: 1 }
  de-stock: { store_in: [eu/de], spread: zone, read_from: ["*"], write_from: ["*"], transit: any, shards: 1 }
  se-stock: { store_in: [eu/se], spread: zone, read_from: ["*"], write_from: ["*"], transit: any, shards: 1 }
  ie-orders: { store_in: [eu/ie], spread: zone, shards: 1 }
  de-orders: { store_in: [eu/de], spread: zone, shards: 1 }
  se-orders: { store_in: [eu/se], spread: zone, shards: 1 }
bindings:
  "stock:ie:": ie-stock
  "stock:de:": de-stock
  "stock:se:": se-stock
  "order:ie:": ie-orders
  "order:de:": de-orders
  "order:se:": se-orders
