{{- define "cairn.labels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cairn.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* The environment that "cairn ping" and "cairn cluster" need to connect to a node. */ -}}
{{- define "cairn.access" -}}
- name: CAIRN_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ .Release.Name }}-conf, key: password}
{{- if .Values.tls.secretName }}
- {name: CAIRN_TLS, value: "true"}
- {name: CAIRN_CACERT, value: /etc/cairn/tls/ca.crt}
- {name: CAIRN_CERT, value: /etc/cairn/tls/tls.crt}
- {name: CAIRN_CERT_KEY, value: /etc/cairn/tls/tls.key}
{{- end }}
{{- end }}

{{- define "cairn.mounts" -}}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/cairn/tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "cairn.volumes" -}}
{{- if .Values.tls.secretName }}
- name: tls
  secret: {secretName: {{ .Values.tls.secretName }}, defaultMode: 0440}
{{- end }}
{{- end }}

{{- /* The settings that all pods share. */ -}}
{{- define "cairn.pod" -}}
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ . | quote }}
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

{{- define "cairn.scrape" -}}
prometheus.io/scrape: "true"
prometheus.io/port: {{ .Values.metrics.port | quote }}
prometheus.io/path: /metrics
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
{{- if .Values.tls.secretName }}
volumeMounts: {{- include "cairn.mounts" . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* The metrics would count a TCP probe as a connection, and with TLS as a failed handshake. */ -}}
{{- define "cairn.proxyProbe" -}}
timeoutSeconds: 5
{{- if .Values.metrics.enabled }}
httpGet: {path: /metrics, port: metrics}
{{- else }}
tcpSocket: {port: redis}
{{- end }}
{{- end }}
