x-strict: &strict { copies: 5, spread: zone, store_in: &eu [eu/de, eu/ie] }
x-cache: &cache { copies: 1, ttl: 1.5h }
policies:
  a:
    spread: Region
    <<: [*strict, *cache]
    lead_in: *eu
bindings:
  <<: a
---
