# Open to every client; under here/ to those of lan-a, under board/ for others to read. What rests in lan-b is relayed by a node
# elsewhere under roams/, and not under stays/.
policies:
  open: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"], transit: any }
  here: { store_in: ["*"], copies: 3, spread: region, read_from: [lan/lan-a], write_from: [lan/lan-a] }
  board: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: [lan/lan-a] }
  stays: { store_in: [lan/lan-b], copies: 1, read_from: ["*"], write_from: ["*"], transit: stay }
  roams: { store_in: [lan/lan-b], copies: 1, read_from: ["*"], write_from: ["*"], transit: any }
bindings:
  "": open
  "here/": here
  "board/": board
  "stays/": stays
  "roams/": roams
  "people/": { subject: segment, among: [stays, roams] }
