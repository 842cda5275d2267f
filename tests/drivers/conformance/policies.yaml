policies:
  # Only these two survive the loss of a region.
  world:
    store_in: ["*"]
    spread: region
    shards: 2
    read_from: ["*"]
    write_from: ["*"]
    isolated: { stale: 1h }
    access_log: true
  local: { store_in: ["*"], spread: region, shards: 1, read_from: ["*"], write_from: ["*"], reads: local }
  eu: { store_in: [eu/ie], copies: 1, shards: 1, read_from: [eu], write_from: [eu], access_log: true }
  us: { store_in: [us], copies: 1, shards: 1, read_from: ["*"], write_from: ["*"], transit: any }
  cache: { store_in: [eu/ie], copies: 1, shards: 1, ttl: 24h }
bindings:
  "world/": world
  "local/": local
  "eu/": eu
  "us/": us
  "cache/": cache
  "cust/": { subject: segment, among: [eu, us], directory: world }
  "pat/": { subject: tag, among: [eu, us], directory: world }
  "roaming/": { subject: segment, among: [world, local], default: world, directory: world }
