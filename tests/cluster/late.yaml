policies:
  inserted: &short { store_in: ["*"], copies: 3, shards: 1, erase_within: 10s }
  deleted: *short
  overwritten: *short
  deleted-later: *short
  adopting: *short
bindings:
  "inserted/": inserted
  "deleted/": deleted
  "overwritten/": overwritten
  "deleted-later/": deleted-later
