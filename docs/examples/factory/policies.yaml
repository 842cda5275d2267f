# All three copies are at the plant, so its writes need no WAN. Headquarters may only read.
policies:
  plant: { store_in: [plant], copies: 3, spread: zone, write_from: [plant], read_from: [plant, hq] }
bindings:
  "oven/": plant
