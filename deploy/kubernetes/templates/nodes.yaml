{{- $secrets := .Values.secrets }}
{{- $mounted := concat (list $secrets.http $secrets.crl $secrets.encryption $secrets.backup) $secrets.extra | compact | uniq }}
{{- range $label := list "topology.kubernetes.io/region" "topology.kubernetes.io/zone" }}
  {{- if hasKey ($.Values.nodeSelector | default dict) $label }}
    {{- fail (printf "nodeSelector: the chart sets %s from place, regionLabel and zones" $label) }}
  {{- end }}
{{- end }}
{{- if .Values.protectNodes }}
  {{- $listed := list }}
  {{- range (include "domicile.sets" . | fromYaml).sets }}
    {{- $listed = append $listed (printf "domicile-%s" .name) }}
  {{- end }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- if and (hasPrefix "domicile-node-" .metadata.name) (not (has .metadata.name $listed)) }}
      {{- fail (printf "%s exists but is not listed; list its node again or, if that is removed or lost, delete this StatefulSet" .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $scheme := ternary ", scheme: HTTPS" "" (.Values.httpTls | default false) }}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- with .Values.vaultRole }}
  {{- /* The Agent runs as the node's user, since only its user and group may read the token that it writes. */}}
  {{- $agent := dict "agent-inject" "true" "agent-inject-token" "true" "role" . "auth-max-backoff" "30s"
    "agent-run-as-user" "7470" "agent-run-as-group" "7470" "agent-service-account-token-volume-name" "vault-login" }}
  {{- range $name, $value := $agent }}
    {{- $annotations = merge $annotations (dict (printf "vault.hashicorp.com/%s" $name) $value) }}
  {{- end }}
{{- end }}
{{- range $set := (include "domicile.sets" . | fromYaml).sets }}
{{- $zone := $set.zone }}
{{- with $ }}
---
# A StatefulSet stays in one zone, so that the zone in a node's certificate is the zone that it runs in.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: domicile-{{ $set.name }}
spec:
  serviceName: domicile
  replicas: {{ $set.replicas }}
  # Start all pods together: after a power loss, no node becomes ready without a quorum.
  podManagementPolicy: Parallel
  # No automatic rolling restart: it would restart a node of every zone at once.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: {{- include "domicile.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ quote $set.name }}
  template:
    metadata:
      labels: {{- include "domicile.selector" . | nindent 8 }}
        app.kubernetes.io/component: {{ quote $set.name }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "domicile.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      nodeSelector:
        topology.kubernetes.io/region: {{ include "domicile.regionLabel" . | quote }}
        topology.kubernetes.io/zone: {{ quote $zone }}
        {{- with .Values.nodeSelector }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "domicile.selector" . | nindent 18 }}
      # On SIGTERM a node transfers leadership for up to 5 s, then flushes.
      terminationGracePeriodSeconds: 90
      containers:
        - name: domiciled
          {{- include "domicile.container" . | nindent 10 }}
          # Not `command`, which would replace the image's init process.
          args: [domiciled, --config, /etc/domicile/{{ if .Values.nodes }}node/{{ end }}domiciled.yaml]
          env:
            # In a container, the host name is the pod's.
            - name: DOMICILED_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # Key and credential commands keep their state here.
            - { name: HOME, value: /tmp }
            {{- if .Values.vaultRole }}
            - { name: DOMICILED_ENCRYPTION_VAULT_TOKEN_FILE, value: /vault/secrets/token }
            {{- end }}
            {{- if .Values.nodes }}
            # These depend on the pod, so they override the prepared configuration.
            - { name: DOMICILED_LISTEN, value: "{{ include "domicile.anyAddress" . }}:7470" }
            - { name: DOMICILED_HTTP_LISTEN, value: "{{ include "domicile.anyAddress" . }}:7471" }
            - { name: DOMICILED_HTTP_TOKEN, value: /etc/domicile/secrets/{{ $secrets.http }}/token }
            - { name: DOMICILED_DATA, value: /var/lib/domicile/data }
            - { name: DOMICILED_CERTS, value: /etc/domicile/node }
            {{- with $secrets.crl }}
            - { name: DOMICILED_CRL, value: /etc/domicile/secrets/{{ . }}/crls.pem }
            {{- end }}
            {{- with $secrets.backup }}
            - { name: DOMICILED_S3_CREDENTIAL_PROCESS, value: cat /etc/domicile/secrets/{{ . }}/credentials.json }
            {{- end }}
            {{- else }}
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: DOMICILED_PLACE, value: "{{ .Values.place }}/{{ $zone }}/n$(INDEX)" }
            - { name: DOMICILED_ADVERTISE_DEFAULT, value: "$(POD).{{ include "domicile.domain" . }}:7470" }
            - { name: DOMICILED_CERTS, value: /etc/domicile/certs/$(POD) }
            {{- end }}
          ports:
            - { name: domicile, containerPort: 7470 }
            - { name: http, containerPort: 7471 }
          # The port opens after recovery from disk, which may take long. From then on, only a stalled event loop or disk
          # causes a restart; unreachable peers never do.
          startupProbe:
            httpGet: { path: /livez, port: http{{ $scheme }} }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /livez, port: http{{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
          # The disruption budget counts ready pods, so one that is still behind must not be ready.
          readinessProbe:
            httpGet: { path: "/readyz?caught_up", port: http{{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 1
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- if .Values.nodes }}
            - { name: node, mountPath: /etc/domicile/node }
            {{- else }}
            - { name: config, mountPath: /etc/domicile/domiciled.yaml, subPath: domiciled.yaml }
            - { name: certs, mountPath: /etc/domicile/certs }
            {{- end }}
            # No subPath: Kubernetes would not update the files when a Secret changes.
            {{- range $mounted }}
            - { name: secret-{{ . }}, mountPath: /etc/domicile/secrets/{{ . }} }
            {{- end }}
            - { name: data, mountPath: /var/lib/domicile }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: { medium: Memory, sizeLimit: 64Mi }
        {{- if .Values.vaultRole }}
        # The Agent logs in with this token. The node's container does not get it.
        - name: vault-login
          projected: { defaultMode: 0440, sources: [{ serviceAccountToken: { path: token } }] }
        {{- end }}
        {{- if .Values.nodes }}
        - name: node
          secret: { secretName: domicile-{{ $set.name }}, defaultMode: 0440 }
        {{- else }}
        - name: config
          configMap: { name: domicile }
        # All pods of a StatefulSet get the same volumes, so each sees the certificates of its zone and uses its own.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              {{- range $index := until (int .Values.nodesPerZone) }}
              {{- $pod := printf "domicile-%s-%d" $zone $index }}
              - secret:
                  name: {{ $pod }}
                  items:
                    {{- range list "node.crt" "node.key" "cas.pem" }}
                    - { key: {{ . }}, path: {{ $pod }}/{{ . }} }
                    {{- end }}
              {{- end }}
        {{- end }}
        {{- range $mounted }}
        - name: secret-{{ . }}
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [{{ .Values.storage.accessMode }}]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
{{- end }}
{{- end }}
