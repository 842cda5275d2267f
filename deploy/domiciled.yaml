# /etc/domicile/domiciled.yaml: one storage node. domiciled.yaml(5) has every key; docs/operations/install.md the way from here to
# a cluster. Check it with: domiciled --check-config /etc/domicile/domiciled.yaml
cluster: acme
place: eu/ie/eu-west-1/a/n1        # region's path, zone, node; as in the certificate
listen: 0.0.0.0:7470
advertise: { default: "n1.example.net:7470" }
data: /var/lib/domicile
certs: /etc/domicile/certs         # node.crt, node.key (mode 600, owned by domicile), cas.pem
# join: [n2.example.net:7470]      # of every node but the first: whom to ask for admission
