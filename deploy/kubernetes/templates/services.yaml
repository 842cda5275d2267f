# Gives each node a DNS name even before it is ready, because it must reach its peers to become ready.
apiVersion: v1
kind: Service
metadata:
  name: domicile
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "domicile.selector" . | nindent 4 }}
  ports:
    - { name: domicile, port: 7470 }
    - { name: http, port: 7471 }
---
# The seed address for this region's clients. They learn the nodes' own names from the first node that replies.
apiVersion: v1
kind: Service
metadata:
  name: clients
spec:
  selector: {{- include "domicile.selector" . | nindent 4 }}
  ports:
    - { name: domicile, port: 7470 }
    {{- range $name, $port := .Values.clientPorts }}
    - { name: {{ quote $name }}, port: {{ $port }} }
    {{- end }}
