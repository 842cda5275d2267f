# A patient's keys are stored and accessed only in the patient's country. The directory holds hashes, not names.
policies:
  germany: { store_in: [eu/de], copies: 3, spread: zone, shards: 2 }
  france: { store_in: [eu/fr], copies: 3, spread: zone, shards: 2 }
bindings:
  "patient/": { subject: segment, among: [germany, france] }
