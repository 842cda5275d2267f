# Open to every client; under here/ to those of one region; stay/ and any/ rest in that region alone.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, survive: region, read_from: ["*"], write_from: ["*"], transit: any }
  here: { store_in: ["*"], copies: 3, spread: region, read_from: [lan/lan-a], write_from: [lan/lan-a] }
  stay: { store_in: [lan/lan-a], copies: 1, read_from: ["*"], write_from: ["*"], transit: stay }
  any: { store_in: [lan/lan-a], copies: 1, read_from: ["*"], write_from: ["*"], transit: any }
bindings:
  "": open
  "here/": here
  "stay/": stay
  "any/": any
