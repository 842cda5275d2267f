# Leaves lan-b and lan-c empty.
policies:
  home: { store_in: [lan/lan-a], copies: 1, shards: 1 }
bindings:
  "": home
