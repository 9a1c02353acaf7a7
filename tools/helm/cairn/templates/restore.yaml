{{- if (.Values.restore).url }}
{{- if eq (include "cairn.backupLocation" .Values.restore.url) (include "cairn.backupLocation" (.Values.backup.url | default "")) }}
{{- fail "backup.url: a restored cluster cannot add to the backups in restore.url: use a new prefix" }}
{{- end }}
{{- $nodes := list }}
{{- range until (include "cairn.pods" . | int) }}
{{- $nodes = append $nodes (printf "%s-%d.%s:%s" $.Release.Name . (include "cairn.domain" $) (include "cairn.port" $)) }}
{{- end }}
# The environment of the init container. Once the cluster exists, the reconciler adds CAIRN_RESTORE_FINISHED.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-restore
  labels: {{- include "cairn.labels" . | nindent 4 }}
data:
  RESTORE_URL: {{ quote .Values.restore.url }}
  CAIRN_RESTORE_AT: {{ .Values.restore.at | default "" | quote }}
  CAIRN_RESTORE_BRANCH: {{ .Values.restore.branch | default "" | quote }}
  CAIRN_RESTORE_PARTIAL: {{ .Values.restore.partial | default false | quote }}
  RESTORE_TTL: {{ .Values.restore.ttl | default "keep" | quote }}
  RESTORE_NODES: {{ join "," $nodes | quote }}
  RESTORE_PORT: {{ include "cairn.port" . | quote }}
  RESTORE_SHARDS: {{ int .Values.shards | quote }}
{{- end }}
