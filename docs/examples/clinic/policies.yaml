# Each patient's keys are stored in the patient's country. The doctors' calendars name no patient.
policies:
  ie: { store_in: [eu/ie], spread: zone, read_from: [eu], write_from: [eu] }
  de: { store_in: [eu/de], spread: zone, read_from: [eu], write_from: [eu] }
  se: { store_in: [eu/se], spread: zone, read_from: [eu], write_from: [eu] }
  calendars: { store_in: [eu] }
bindings:
  "pat/": { subject: tag, among: [ie, de, se] }
  "cal/": calendars
