# /etc/domicile/domiciled.yaml: configuration of one storage node. See domiciled.yaml(5) for all keys.
# Validate it with: domiciled --check-config /etc/domicile/domiciled.yaml
cluster: acme
place: eu/ie/eu-west-1/a/n1        # region path, zone and node; must match the certificate
listen: 0.0.0.0:7470
advertise: { default: "n1.example.net:7470" }
data: /var/lib/domicile
certs: /etc/domicile/certs         # node.crt, node.key (mode 600, owned by domicile), cas.pem
# crl: /etc/domicile/crls.pem      # certificate revocation lists, written by `domctl cert revoke`
# join: [n2.example.net:7470]      # existing nodes to join through; omit on the first node
