# `health` has its own key.
policies:
  shop: { store_in: ["*"], copies: 1, shards: 1, access_log: true }
  health: { store_in: ["*"], copies: 1, shards: 1 }
bindings:
  "": health
  "fixed/shop/": shop
