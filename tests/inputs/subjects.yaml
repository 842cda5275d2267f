policies:
  de: { store_in: [eu/de] }
  us: { store_in: [us] }
  homes: { store_in: [eu], read_from: [eu, us], write_from: [eu, us] }
bindings:
  "cust/": { subject: segment, among: [de, us], default: de }
  "cart:": { subject: tag, among: [de, us], directory: homes }
