{{- $secrets := .Values.secrets }}
{{- if .Values.nodes }}
{{- if or .Values.settings $secrets.encryption }}
  {{- fail "with nodes, put settings and encryption in the topology file" }}
{{- end }}
{{- else }}
{{- $config := deepCopy (.Values.settings | default dict) }}
{{- range $key, $_ := $config }}
  {{- if contains "." $key }}
    {{- fail (printf "settings: write %s as nested maps" $key) }}
  {{- else if has $key (list "cluster" "place" "host" "listen" "http" "data" "certs" "crl" "join") }}
    {{- fail (printf "settings.%s: the chart sets this; see values.yaml" $key) }}
  {{- end }}
{{- end }}
{{- if dig "advertise" "default" "" $config }}
  {{- fail "settings.advertise.default: the chart sets this; see clusterDomain" }}
{{- end }}
{{- with $secrets.encryption }}
  {{- $config = mergeOverwrite (dict "encryption" (dict "key" (printf "file:/etc/domicile/secrets/%s/key" .))) $config }}
{{- end }}
{{- with $secrets.backup }}
  {{- if $config.s3 }}
    {{- fail "secrets.backup and settings.s3 both name a source of S3 credentials; remove one" }}
  {{- end }}
  {{- $_ := set $config "s3" (dict "credential_process" (printf "cat /etc/domicile/secrets/%s/credentials.json" .)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: domicile
data:
  # Settings that differ between nodes are in the StatefulSets' `env`. `data` is below the volume's root, which may
  # contain lost+found.
  domiciled.yaml: |
    cluster: {{ quote .Values.cluster }}
    listen: "{{ include "domicile.anyAddress" . }}:7470"
    http: { listen: "{{ include "domicile.anyAddress" . }}:7471", token: /etc/domicile/secrets/{{ $secrets.http }}/token{{ if .Values.httpTls }}, tls: node{{ end }} }
    data: /var/lib/domicile/data
    {{- with $secrets.crl }}
    crl: /etc/domicile/secrets/{{ . }}/crls.pem
    {{- end }}
    join: {{ toJson .Values.join }}
    {{- with $config }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
