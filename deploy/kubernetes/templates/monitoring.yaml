{{- /* The targets are listed, not discovered: a pod that is deleted or cannot be scheduled would drop out of discovery,
and DomicileNodeDown would stay silent. That alert selects job="domicile". */}}
{{- $targets := list }}
{{- range include "domicile.names" . | trim | splitList " " }}
  {{- $targets = append $targets (printf "%s:7471" .) }}
{{- end }}
{{- $labels := dict "job" "domicile" }}
{{- if .Values.httpTls }}
  {{- $_ := set $labels "__scheme__" "https" }}
{{- end }}
{{- $groups := list (dict "targets" $targets "labels" $labels) }}
# A file for Prometheus's file_sd_configs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: domicile-targets
data:
  targets.json: {{ toJson $groups | quote }}
{{- if .Values.monitoring.scrapeConfig }}
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: domicile
  {{- with .Values.monitoring.labels }}
  labels: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  staticConfigs: {{- toYaml $groups | nindent 4 }}
  {{- if .Values.httpTls }}
  # A node's certificate names its place, not its pod. A scrape sends no secret.
  tlsConfig: { insecureSkipVerify: true }
  {{- end }}
{{- end }}
