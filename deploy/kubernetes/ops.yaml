# A temporary pod for running domctl next to the nodes:
#   kubectl exec ops -- domctl status
# The secret `ops` holds an administrator certificate and key. Delete the pod and the secret when you are done.
apiVersion: v1
kind: Pod
metadata: { name: ops }
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  restartPolicy: Never
  terminationGracePeriodSeconds: 0
  securityContext:
    runAsNonRoot: true
    runAsUser: 7470
    runAsGroup: 7470
    fsGroup: 7470
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: ops
      image: domicile:0.1.0
      command: [sleep, 12h]
      workingDir: /etc/domicile/ops
      env:
        - { name: DOMCTL_ENDPOINT, value: "clients:7470" }
        - { name: DOMCTL_CERTS, value: /etc/domicile/ops }
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 256Mi }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: ops, mountPath: /etc/domicile/ops }
  volumes:
    - name: ops
      secret: { secretName: ops, defaultMode: 0440 }
