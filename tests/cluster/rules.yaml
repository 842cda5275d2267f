policies:
  not-c: { store_in: lan, never_in: [lan-c], copies: 2, lead_in: lan-a, read_from: [lan-a, lan-b] }
bindings:
  "notc/": not-c
