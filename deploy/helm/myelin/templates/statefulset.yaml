{{- $name := include "myelin.name" . }}
{{- $domain := include "myelin.domain" . }}
{{- $cluster := gt (int .Values.replicas) 1 }}
{{- $http := include "myelin.config" . | fromYaml | dig "http" dict }}
{{- if eq (int .Values.replicas) 2 }}
{{- fail "replicas: a cluster needs at least three nodes" }}
{{- end }}
{{- include "myelin.checkReplicas" . }}
{{- if and $cluster (not .Values.secret) }}
{{- fail "secret: a cluster needs a Secret with the key cluster.secret, from `myelin cluster secret cluster.secret`" }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "myelin.labels" . | nindent 4 }}
  annotations:
    myelin/replicas: {{ int .Values.replicas | quote }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before the others run. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "myelin.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "myelin.labels" . | nindent 8 }}
      annotations:
        # A new configuration restarts the pods.
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The drain, the grace, and 20 seconds for the rest of the stop.
      terminationGracePeriodSeconds: {{ $cluster | ternary .Values.drain.seconds 0 | add (include "myelin.graceSeconds" .) 20 }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else if $cluster }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "myelin.labels" . | nindent 18 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: myelin
          image: {{ .Values.image | default .Chart.Annotations.image | required "image: build one with packaging/Dockerfile, and name it here" | quote }}
          command: [/myelin, serve]
          env:
            - {name: MYELIN_CONFIG, value: /etc/myelin/myelin.yaml}
            # The root of a volume belongs to root, and the data directory must be private.
            - {name: MYELIN_DATA, value: /data/myelin}
            # An earlier image has a value that would override config.listeners.
            - {name: MYELIN_LISTEN, value: ""}
            - {name: MYELIN_HTTP_LISTEN, value: ":8090"}
            {{- with .Values.shutdownGrace }}
            - {name: MYELIN_SHUTDOWN_GRACE, value: {{ quote . }}}
            {{- end }}
            {{- if or .Values.configFile .Values.init }}
            # The probes need health.
            - {name: MYELIN_HTTP_OPEN, value: {{ $http.open | default list | toStrings | concat (list "health") | uniq | join "," | quote }}}
            {{- end }}
            {{- if $cluster }}
            - {name: MYELIN_CLUSTER_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MYELIN_CLUSTER_LISTEN, value: ":7883"}
            - {name: MYELIN_CLUSTER_ADVERTISE, value: "$(MYELIN_CLUSTER_NAME).{{ $domain }}:7883"}
            - {name: MYELIN_CLUSTER_SECRET_FILE, value: /etc/myelin/cluster.secret}
            # Always the first three, so that adding a node restarts no other.
            - name: MYELIN_JOIN
              value: {{ $name }}-0.{{ $domain }}:7883,{{ $name }}-1.{{ $domain }}:7883,{{ $name }}-2.{{ $domain }}:7883
            {{- end }}
          ports:
            {{- range $name, $port := include "myelin.ports" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: http, containerPort: 8090}
            {{- if $cluster }}
            - {name: cluster, containerPort: 7883}
            {{- end }}
          {{- $scheme := or $http.cert $http.authority | empty | ternary "HTTP" "HTTPS" }}
          # Reading a large data directory may take up to half an hour.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          {{- if $cluster }}
          lifecycle:
            preStop:
              exec:
                command: [/myelin, ctl, cluster, drain, --rate={{ int .Values.drain.rate }}, --wait={{ int .Values.drain.seconds }}s]
          {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/myelin, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ $name }}}
              {{- with .Values.secret }}
              - secret: {name: {{ quote . }}}
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ include "myelin.firstSize" . | quote }}}
