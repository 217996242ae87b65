{{- if not (or .Values.configFile (has "health" (dig "http" "open" list .Values.config))) }}
{{- fail "config.http.open: the probes need health" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "myelin.name" . }}
  labels: {{- include "myelin.labels" . | nindent 4 }}
  {{- if .Values.init }}
  annotations:
    myelin/first: {{ include "myelin.first" . | quote }}
  {{- end }}
data: {{- merge (dict "myelin.yaml" (include "myelin.config" .)) .Values.files | toYaml | nindent 2 }}
