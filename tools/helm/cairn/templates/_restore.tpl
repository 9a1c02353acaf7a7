{{- /* The init container for restore.url. Its arguments come from restore.yaml, so that scaling
       restarts no pod, and a failing container picks up corrected values. Its Secrets are optional,
       so that pods still start after those have been deleted. */ -}}
{{- define "cairn.restoreContainer" -}}
{{- if (.Values.restore).url -}}
- name: restore
  {{- include "cairn.container" . | nindent 2 }}
  args:
    - cluster
    - restore
    - $(RESTORE_URL)
    - /var/lib/cairn
    - --nodes=$(RESTORE_NODES)
    - --self=$(POD_NAME).{{ include "cairn.domain" . }}:$(RESTORE_PORT)
    - --shards=$(RESTORE_SHARDS)
    - --ttl=$(RESTORE_TTL)
    - --user=default
    {{- with regexFindAll "(?im)^[ \t]*cluster-config-file[ \t].*" (.Values.config | default "") -1 }}
    - {{ regexSplit "\\s+" (last . | trim) 2 | last | trimAll "\"'" | print "--cluster-config-file=" | quote }}
    {{- end }}
    {{- if .Values.restore.identity }}
    - --identity=/etc/cairn/restore/identity
    {{- end }}
  env:
    - name: POD_NAME
      valueFrom:
        fieldRef: {fieldPath: metadata.name}
    {{- include "cairn.access" . | nindent 4 }}
    {{- if include "cairn.restoreCredentials" . }}
    - {name: CAIRN_S3_CREDENTIALS_DIR, value: /etc/cairn/s3}
    {{- end }}
    {{- with .Values.extraEnv }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  envFrom:
    - configMapRef: {name: {{ .Release.Name }}-restore}
    {{- with include "cairn.restoreCredentials" . }}
    - secretRef: {name: {{ quote . }}, optional: true}
    {{- end }}
  terminationMessagePolicy: FallbackToLogsOnError
  {{- with .Values.resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
    - {name: data, mountPath: /var/lib/cairn}
    - {name: tmp, mountPath: /tmp}
    {{- if .Values.restore.identity }}
    - {name: restore-identity, mountPath: /etc/cairn/restore, readOnly: true}
    {{- end }}
    {{- if include "cairn.restoreCredentials" . }}
    - {name: restore-credentials, mountPath: /etc/cairn/s3, readOnly: true}
    {{- end }}
    {{- include "cairn.mounts" . | nindent 4 }}
    {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}

{{- define "cairn.restoreCredentials" -}}
{{ .Values.restore.credentials | default .Values.backup.credentials | default "" }}
{{- end }}

{{- define "cairn.restoreVolumes" -}}
{{- if (.Values.restore).url }}
{{- range $name, $secret := dict "identity" .Values.restore.identity "credentials" (include "cairn.restoreCredentials" .) }}
{{- with $secret }}
- name: restore-{{ $name }}
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The parts of a backup URL that identify its location. */ -}}
{{- define "cairn.backupLocation" -}}
{{ splitList "?" . | first | trimSuffix "/" }} {{ regexFind "endpoint=[^&]*" . | trimSuffix "/" }}
{{- end }}
