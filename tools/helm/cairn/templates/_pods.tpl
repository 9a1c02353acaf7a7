{{- define "cairn.labels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* The environment that "cairn ping" and "cairn cluster" need to connect to a node. */ -}}
{{- define "cairn.access" -}}
- name: CAIRN_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ .Values.existingSecret | default (print .Release.Name "-conf") | quote }}, key: password}
- {name: CAIRN_PASSWORD_FILE, value: /etc/cairn/secrets/password}
{{- if (include "cairn.listeners" . | fromJsonArray | first).tls }}
- {name: CAIRN_TLS, value: "true"}
- {name: CAIRN_CACERT, value: /etc/cairn/tls/ca.crt}
- {name: CAIRN_CERT, value: /etc/cairn/tls/tls.crt}
- {name: CAIRN_CERT_KEY, value: /etc/cairn/tls/tls.key}
{{- end }}
{{- end }}

{{- define "cairn.mounts" -}}
- {name: password, mountPath: /etc/cairn/secrets, readOnly: true}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/cairn/tls, readOnly: true}
{{- end }}
{{- end }}

{{- /* A volume with one file of the credentials. Its arguments are the context and the file's name. */ -}}
{{- define "cairn.secretVolume" -}}
{{- $name := last . }}
{{- with first . -}}
- name: {{ $name }}
  secret:
    secretName: {{ .Values.existingSecret | default (print .Release.Name "-conf") | quote }}
    items: [{key: {{ $name }}{{ if not .Values.existingSecret }}-file{{ end }}, path: {{ $name }}}]
    defaultMode: 0440
{{- end }}
{{- end }}

{{- define "cairn.volumes" -}}
{{ include "cairn.secretVolume" (list . "password") }}
{{- if .Values.tls.secretName }}
- name: tls
  secret: {secretName: {{ .Values.tls.secretName }}, defaultMode: 0440}
{{- end }}
{{- end }}

{{- /* The settings that all pods share. */ -}}
{{- define "cairn.pod" -}}
{{- /* By default, the kubelet changes the owner of every file at each mount. A voter then takes its
       files for a restored copy, and grants no leases during its quiet period. */ -}}
securityContext: {{- merge (deepCopy (.Values.podSecurityContext | default dict)) (dict "fsGroupChangePolicy" "OnRootMismatch") | toYaml | nindent 2 }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "cairn.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{- /* A pod's labels and annotations. The arguments are the context, the template of the selector's
       labels, and the values with podLabels and podAnnotations. */ -}}
{{- define "cairn.podMetadata" -}}
{{- $root := first . }}
{{- $labels := set (include (index . 1) $root | fromYaml) "app.kubernetes.io/part-of" "cairn" }}
{{- $annotations := (last .).podAnnotations | default dict | deepCopy }}
{{- with $root.Values.metrics }}
{{- if and .enabled (not (.serviceMonitor).enabled) }}
{{- $_ := merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString .port) "prometheus.io/path" "/metrics") }}
{{- end }}
{{- end -}}
labels: {{- merge $labels ((last .).podLabels | default dict) | toYaml | nindent 2 }}
{{- with $annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "cairn.reconcilerLabels" -}}
app.kubernetes.io/name: cairn-reconciler
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cairn.standbyLabels" -}}
app.kubernetes.io/name: cairn-standby
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* The name differs from that of the nodes, whose selectors must not match a proxy. */ -}}
{{- define "cairn.proxyLabels" -}}
app.kubernetes.io/name: cairn-proxy
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cairn.proxyContainer" -}}
{{ include "cairn.container" . }}
env: {{- include "cairn.access" . | nindent 2 }}
{{- with .Values.proxy.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
volumeMounts: {{- include "cairn.mounts" . | nindent 2 }}
  - {name: tmp, mountPath: /tmp}
{{- end }}
