enabled: true
default_rate: 1000
principals:
  admin:ops: { role: admin }
  admin:kim:
    role: auditor
  client:shop@lan-a:
    rate: 5000
    burst: 100
    grants:
      "orders/": [read, write]
      cust/: read, home
    hex_grants:
      "00ff": read
  redis:web:
    grants:
      "": [read]
