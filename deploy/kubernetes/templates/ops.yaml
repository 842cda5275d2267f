{{- if .Values.ops }}
{{- /* Not the Service `clients`, which lists no pod while none is ready. */}}
{{- $names := include "domicile.names" . | trim | splitList " " }}
{{- $seeds := slice $names 0 (min 8 (len $names)) }}
# The list is not in the pod's spec, which Helm could not change when a node is added.
apiVersion: v1
kind: ConfigMap
metadata:
  name: domicile-ops
data:
  DOMCTL_ENDPOINT: "{{ join ":7470," $seeds }}:7470"
---
# Runs domctl next to the nodes for up to 12 hours: kubectl exec ops -- domctl status
apiVersion: v1
kind: Pod
metadata:
  name: ops
spec:
  {{- include "domicile.pod" . | nindent 2 }}
  restartPolicy: Never
  terminationGracePeriodSeconds: 0
  nodeSelector:
    topology.kubernetes.io/region: {{ include "domicile.regionLabel" . | quote }}
  containers:
    - name: ops
      {{- include "domicile.container" . | nindent 6 }}
      command: [sleep, 12h]
      workingDir: /etc/domicile/ops
      envFrom: [{ configMapRef: { name: domicile-ops } }]
      env:
        - { name: DOMCTL_CERTS, value: /etc/domicile/ops{{ if .Values.nodes }}/{{ .Values.cluster }}/certs{{ end }} }
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 256Mi }
      volumeMounts:
        - { name: ops, mountPath: /etc/domicile/ops }
        {{- if .Values.opsClaim }}
        - { name: removed, mountPath: /mnt, readOnly: true }
        {{- end }}
  volumes:
    {{- with .Values.opsClaim }}
    - name: removed
      persistentVolumeClaim: { claimName: {{ quote . }}, readOnly: true }
    {{- end }}
    - name: ops
      {{- if .Values.nodes }}
      emptyDir: { medium: Memory, sizeLimit: 64Mi }
      {{- else }}
      secret: { secretName: ops, defaultMode: 0440 }
      {{- end }}
{{- end }}
