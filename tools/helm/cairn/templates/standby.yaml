{{- $standby := .Values.standby | default dict }}
{{- if $standby.of }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-standby
  labels: {{- include "cairn.standbyLabels" . | nindent 4 }}
spec:
  replicas: 1
  # Two pods would keep taking over from each other.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "cairn.standbyLabels" . | nindent 6 }}
  template:
    metadata:
      {{- /* The nodes export the lag, so this pod has no metrics to scrape. */}}
      {{- $unscraped := dict "Release" .Release "Values" dict }}
      {{- include "cairn.podMetadata" (list $unscraped "cairn.standbyLabels" $standby) | nindent 6 }}
    spec:
      {{- include "cairn.pod" . | nindent 6 }}
      {{- with $standby.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      automountServiceAccountToken: false
      containers:
        - name: standby
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - standby
            - run
            - {{ quote $standby.of }}
            - {{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ include "cairn.port" . }}
            # With a user name, the login also succeeds if config removes the password.
            - --user=default
            {{- range $standby.flags }}
            - {{ quote . }}
            {{- end }}
          env: {{- include "cairn.access" . | nindent 12 }}
          {{- with $standby.credentials }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          {{- with $standby.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts: {{- include "cairn.mounts" . | nindent 12 }}
            - {name: tmp, mountPath: /tmp}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
        - {name: tmp, emptyDir: {}}
{{- end }}
