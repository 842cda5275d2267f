{{- define "domicile.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end }}

{{/* Selects the nodes of this region. Object names are fixed, so a namespace holds one release. */}}
{{- define "domicile.selector" -}}
app.kubernetes.io/name: domicile
{{- end }}

{{/* A node's DNS name is its pod's name, a dot, and this. */}}
{{- define "domicile.domain" -}}
domicile.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The StatefulSets: one for each node of a topology file, or else one for each zone. */}}
{{- define "domicile.sets" -}}
sets:
{{- range .Values.nodes }}
  - { name: "node-{{ .name }}", zone: {{ quote .zone }}, replicas: 1 }
{{- end }}
{{- range .Values.zones }}
  - { name: {{ quote . }}, zone: {{ quote . }}, replicas: {{ $.Values.nodesPerZone }} }
{{- end }}
{{- end }}

{{/* The nodes' DNS names, separated by spaces. They resolve whether or not a pod is ready. */}}
{{- define "domicile.names" -}}
{{- range $set := (include "domicile.sets" . | fromYaml).sets }}
  {{- range $index := until (int $set.replicas) }} domicile-{{ $set.name }}-{{ $index }}.{{ include "domicile.domain" $ }}{{ end }}
{{- end }}
{{- end }}

{{- define "domicile.anyAddress" -}}
{{ if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}
{{- end }}

{{- define "domicile.regionLabel" -}}
{{ .Values.regionLabel | default (base .Values.place) }}
{{- end }}

{{/* The parts of a pod's spec that the nodes and the ops pod share. They satisfy the "restricted" security standard. */}}
{{- define "domicile.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 7470
  runAsGroup: 7470
  fsGroup: 7470
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "domicile.container" -}}
image: {{ include "domicile.image" . }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
