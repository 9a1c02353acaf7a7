apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-conf
  labels: {{- include "cairn.labels" . | nindent 4 }}
stringData:
  {{- if not .Values.existingSecret }}
  password: {{ required "password: set the password that clients will use, or existingSecret" .Values.password | quote }}
  # Cairn ignores one final newline in these files.
  password-file: {{ print .Values.password "\n" | quote }}
  bus-secret-file: {{ print (required "busSecret: set a long random string for all nodes to share, or existingSecret" .Values.busSecret) "\n" | quote }}
  {{- end }}
  # A pod that a rollout has not reached yet also reads this file if its container restarts. Directives
  # that need a newer image or another volume are therefore arguments instead.
  cairn.conf: |
    dir /var/lib/cairn
    bind * -::*
    cluster-enabled yes
    {{- if not .Values.existingSecret }}
    requirepass {{ .Values.password | quote }}
    masterauth {{ .Values.password | quote }}
    cluster-bus-secret {{ .Values.busSecret | quote }}
    {{- end }}
    replication-acks {{ include "cairn.acks" . }}
    cluster-preferred-endpoint-type hostname
    cluster-seeds {{ include "cairn.domain" . }}:6379
    {{- if eq (include "cairn.tlsStage" .) "on" }}
    port 0
    tls-port 6379
    tls-cluster yes
    tls-replication yes
    tls-cert-file /etc/cairn/tls/tls.crt
    tls-key-file /etc/cairn/tls/tls.key
    tls-ca-cert-file /etc/cairn/tls/ca.crt
    {{- else }}
    port 6379
    {{- end }}
    {{- if .Values.metrics.enabled }}
    metrics-address 0.0.0.0:{{ .Values.metrics.port }}
    {{- end }}
    {{- if .Values.backup.url }}
    backup-url {{ .Values.backup.url | quote }}
    backup-recipients {{ .Values.backup.recipients | quote }}
    {{- end }}
    {{- .Values.config | default "" | nindent 4 }}
