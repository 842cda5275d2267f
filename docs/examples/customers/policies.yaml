# Each customer's keys are stored and accessed only in the customer's country.
policies:
  germany: { store_in: [eu/de] }
  france: { store_in: [eu/fr] }
bindings:
  "cust/": { subject: segment, among: [germany, france] }
