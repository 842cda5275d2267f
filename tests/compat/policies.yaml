policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"] }
  pair: { store_in: [lan/lan-a, lan/lan-b], witness_in: [lan/lan-c], read_from: [lan], write_from: [lan] }
  home: { store_in: [lan/lan-a], copies: 1, read_from: [lan/lan-a], write_from: [lan/lan-a] }
bindings:
  "": open
  "pair/": pair
  "home/": home
