# One region of a cluster: three nodes, each in its own zone. See README.md for the setup commands.
# Substitute PLACE and REGION before applying: sed 's|PLACE/|eu/ie/eu-west-1/|; s|REGION|eu-west-1|' region.yaml
apiVersion: v1
kind: ConfigMap
metadata: { name: domicile, namespace: domicile-REGION }
data:
  # Identical in all regions. Per-node settings are in the StatefulSet's `env`.
  domiciled.yaml: |
    cluster: acme
    listen: 0.0.0.0:7470
    http: { listen: "0.0.0.0:7471", token: /etc/domicile/http/token }
    data: /var/lib/domicile/data       # the volume's root may contain lost+found
    crl: /etc/domicile/crl/crls.pem
    # Nodes to join through. The first node finds only itself here and waits for `domctl cluster init`.
    join: ["domicile-0.domicile.domicile-eu-west-1.svc.cluster.local:7470"]
---
# Gives each node a DNS name even before it is ready, because it must reach its peers to become ready.
apiVersion: v1
kind: Service
metadata: { name: domicile, namespace: domicile-REGION }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: domicile }
  ports:
    - { name: domicile, port: 7470 }
    - { name: http, port: 7471 }
---
# The seed address for this region's clients. They learn the individual nodes' names from the first node that replies.
apiVersion: v1
kind: Service
metadata: { name: clients, namespace: domicile-REGION }
spec:
  selector: { app.kubernetes.io/name: domicile }
  ports:
    - { name: domicile, port: 7470 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: domicile, namespace: domicile-REGION }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: domicile }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: domicile, namespace: domicile-REGION }
spec:
  serviceName: domicile
  replicas: 3
  # Start all pods together: after a power loss, no node becomes ready without a quorum.
  podManagementPolicy: Parallel
  # No automatic rolling restart: a disruption budget covers one region, but a shard may have one replica per region.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app.kubernetes.io/name: domicile }
  template:
    metadata:
      labels: { app.kubernetes.io/name: domicile }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "7471" }
    spec:
      # Keeps each node in the region that its certificate names.
      nodeSelector: { topology.kubernetes.io/region: REGION }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchLabels: { app.kubernetes.io/name: domicile }
      automountServiceAccountToken: false
      enableServiceLinks: false
      # On SIGTERM a node transfers leadership for up to 5 s, then flushes.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 7470
        runAsGroup: 7470
        fsGroup: 7470
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: domiciled
          image: domicile:0.1.0
          command: [domiciled, --config, /etc/domicile/domiciled.yaml]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: DOMICILED_PLACE, value: PLACE/zone-$(INDEX)/n1 }
            - { name: DOMICILED_ADVERTISE_DEFAULT, value: "$(POD).domicile.domicile-REGION.svc.cluster.local:7470" }
            - { name: DOMICILED_CERTS, value: /etc/domicile/certs/$(POD) }
          ports:
            - { name: domicile, containerPort: 7470 }
            - { name: http, containerPort: 7471 }
          # The port opens after recovery from disk, which may take long. From then on, only a stalled event loop or disk
          # causes a restart; unreachable peers never do.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            failureThreshold: 1
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/domicile/domiciled.yaml, subPath: domiciled.yaml }
            - { name: certs, mountPath: /etc/domicile/certs }
            - { name: http, mountPath: /etc/domicile/http }
            # No subPath: Kubernetes would not update the file when the secret changes.
            - { name: crl, mountPath: /etc/domicile/crl }
            - { name: data, mountPath: /var/lib/domicile }
      volumes:
        - name: config
          configMap: { name: domicile }
        # All pods of a StatefulSet get the same volumes, so each sees all three certificates and uses its own.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: domicile-0
                  items:
                    - { key: node.crt, path: domicile-0/node.crt }
                    - { key: node.key, path: domicile-0/node.key }
                    - { key: cas.pem, path: domicile-0/cas.pem }
              - secret:
                  name: domicile-1
                  items:
                    - { key: node.crt, path: domicile-1/node.crt }
                    - { key: node.key, path: domicile-1/node.key }
                    - { key: cas.pem, path: domicile-1/cas.pem }
              - secret:
                  name: domicile-2
                  items:
                    - { key: node.crt, path: domicile-2/node.crt }
                    - { key: node.key, path: domicile-2/node.key }
                    - { key: cas.pem, path: domicile-2/cas.pem }
        - name: http
          secret: { secretName: http, defaultMode: 0440 }
        - name: crl
          secret: { secretName: crl, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOncePod]
        resources: { requests: { storage: 100Gi } }
