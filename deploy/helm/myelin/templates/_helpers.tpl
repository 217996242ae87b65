{{/* The name of all objects. It leaves room for the suffixes of pods and their labels. */}}
{{- define "myelin.name" -}}
{{ contains "myelin" .Release.Name | ternary .Release.Name (print .Release.Name "-myelin") | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "myelin.labels" -}}
app.kubernetes.io/name: myelin
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* What follows the name of a pod in its host name. */}}
{{- define "myelin.domain" -}}
{{ include "myelin.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The first.yaml that the release began with. Its ConfigMap keeps it, so that a newer chart changes no setting. */}}
{{- define "myelin.first" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "myelin.name" .) }}
{{- dig "metadata" "annotations" "myelin/first" (.Files.Get "first.yaml") $installed }}
{{- end }}

{{/* The storage.size that the release began with. Kubernetes refuses to change it in a StatefulSet, but lets claims grow. */}}
{{- define "myelin.firstSize" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "myelin.name" .) }}
{{- dig "spec" "volumeClaimTemplates" (list dict) $installed | first | dig "spec" "resources" "requests" "storage" .Values.storage.size }}
{{- end }}

{{/* The listeners if config has none, as JSON. An upgrade must not close the ports that clients use. */}}
{{- define "myelin.defaultListeners" -}}
{{- $plain := list "tcp://:1883" "ws://:8083/mqtt" | toJson }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "myelin.name" .) | dig "data" "myelin.yaml" "" | fromYaml }}
{{- eq (toJson $installed.listeners) $plain | ternary $plain (list "tls://:8883" "wss://:8884/mqtt" | toJson) }}
{{- end }}

{{/* The value config with its defaults, as YAML. A TLS listener without a certificate gets one from the broker's CA. */}}
{{- define "myelin.configWithDefaults" -}}
{{- $config := deepCopy .Values.config }}
{{- $_ := set $config "listeners" ($config.listeners | default (include "myelin.defaultListeners" . | fromJsonArray)) }}
{{- $lacksCertificate := false }}
{{- range $config.listeners }}
{{- $listener := kindIs "map" . | ternary . (dict "url" .) }}
{{- if and (regexMatch "^(tls|wss):" (toString $listener.url)) (not (dig "tls" "cert" "" $listener)) }}
{{- $lacksCertificate = true }}
{{- end }}
{{- end }}
{{- $tls := $config.tls | default dict }}
{{- if and $lacksCertificate (not (or $tls.cert $config.acme (hasKey $tls "authority"))) }}
{{- $service := include "myelin.name" . }}
{{- $host := printf "%s.%s" $service .Release.Namespace }}
{{- $names := list (print $host ".svc") (print $host ".svc.cluster.local") $host $service }}
{{- $config = mergeOverwrite (dict "tls" (dict "authority" true "names" $names) "http" (dict "authority" true)) $config }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* The text of myelin.yaml. */}}
{{- define "myelin.config" -}}
{{- if .Values.configFile }}
{{- .Values.configFile }}
{{- else if .Values.init }}
{{- include "myelin.first" . | replace "\"broker.example\"" (quote .Values.init) }}
{{- else }}
{{- include "myelin.configWithDefaults" . }}
{{- end }}
{{- end }}

{{/* The broker's shutdown_grace in seconds, but at least its default. Helm parses a duration only to add it to a date. */}}
{{- define "myelin.graceSeconds" -}}
{{- $configured := include "myelin.config" . | fromYaml | dig "shutdown_grace" "" | toString }}
{{- $epoch := toDate "2006-01-02Z07:00" "1970-01-01Z" }}
{{- $seconds := dateModify (.Values.shutdownGrace | default $configured) $epoch | unixEpoch | int }}
{{- if and .Values.shutdownGrace (or (lt $seconds 1) (gt $seconds 3600)) }}
{{- fail "shutdownGrace: write a duration from 1s to 1h" }}
{{- end }}
{{- max $seconds 10 }}
{{- end }}

{{/* The ports of config.listeners, by name, as YAML. */}}
{{- define "myelin.ports" -}}
{{- $config := include "myelin.config" . | fromYaml }}
{{- with $config.Error }}{{ fail (print "configFile: " .) }}{{ end }}
{{- range required "configFile: it needs listeners" $config.listeners }}
{{- $url := . }}
{{- if kindIs "map" . }}{{ $url = .url }}{{ end }}
{{- $port := regexFind "^(tcp|tls|wss?)://:[0-9]+" $url | required (printf "config.listeners: write %s without a host and with a port, as in tcp://:1883" $url) }}
{{ replace "://:" "-" $port }}: {{ splitList ":" $port | last }}
{{- end }}
{{- end }}

{{/*
Fails if an upgrade would take nodes from a cluster by mistake. The only deliberate step is one below the value of the
last upgrade, which the annotation myelin/replicas holds. `helm template` finds no StatefulSet, and checks nothing.
*/}}
{{- define "myelin.checkReplicas" -}}
{{- $name := include "myelin.name" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $containers := dig "spec" "template" "spec" "containers" list $installed }}
{{- $isCluster := toJson $containers | contains "MYELIN_CLUSTER_NAME" }}
{{- $wanted := int .Values.replicas }}
{{- $previous := dig "metadata" "annotations" "myelin/replicas" "0" $installed | int }}
{{- $nodes := dig "spec" "replicas" 0 $installed | int }}
{{- if lt $nodes 3 }}
{{- /* kubectl has stopped pods, but they are still members. */}}
{{- $nodes = max $previous 3 | int }}
{{- end }}
{{- $removesLast := and (eq $nodes $previous) (eq (add1 $wanted) $nodes) }}
{{- if and $isCluster (lt $wanted $nodes) (not $removesLast) }}
{{- $problem := printf "replicas: this upgrade would shrink the cluster from %d nodes to %d." $nodes $wanted }}
{{- $keep := printf "To keep them, add --set replicas=%d to the values that `helm get values %s` shows." $nodes .Release.Name }}
{{- $remove := "After that upgrade you can remove one node at a time, down to three: see docs/tasks/kubernetes.md" }}
{{- fail (printf "%s %s %s" $problem $keep $remove) }}
{{- end }}
{{- end }}
