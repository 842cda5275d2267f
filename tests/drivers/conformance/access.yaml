enabled: true
principals:
  admin:demo: { role: admin }
  client:demo: { grants: { "": [read, write, home, hold] } }
  client:app: { grants: { "": [read, write] } }
  client:reader: { grants: { "world/": [read] } }
  client:writer: { grants: { "world/": [write] } }
  token:default: { grants: { "": [read, write, home] } }
  token:reader: { grants: { "world/": [read] } }
  token:writer: { grants: { "world/": [write] } }
  client:limited: { rate: 1, burst: 1, grants: { "eu/": [read] } }
