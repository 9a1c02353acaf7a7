{{- $reconciler := .Values.reconciler | default dict }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-reconciler
  labels: {{- include "cairn.reconcilerLabels" . | nindent 4 }}
spec:
  replicas: {{ ternary 0 1 (dig "paused" false $reconciler) }}
  # Two reconcilers with different goals would undo each other's steps.
  strategy: {type: Recreate}
  # The pod becomes ready when the cluster matches the values, which can take hours.
  progressDeadlineSeconds: 2147483646
  selector:
    matchLabels: {{- include "cairn.reconcilerLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "cairn.podMetadata" (list . "cairn.reconcilerLabels" $reconciler) | nindent 6 }}
    spec:
      serviceAccountName: {{ .Release.Name }}-reconciler
      {{- include "cairn.pod" . | nindent 6 }}
      {{- with $reconciler.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: reconciler
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - cluster
            - reconcile
            {{- range until (include "cairn.pods" . | int) }}
            - {{ $.Release.Name }}-{{ . }}.{{ include "cairn.domain" $ }}:{{ include "cairn.port" $ }}
            {{- end }}
            - --shards={{ int .Values.shards }}
            - --replicas={{ int .Values.replicas }}
            {{- if not (hasKey (include "cairn.directives" . | fromJson) "replication-acks") }}
            - --replication-acks={{ include "cairn.acks" . }}
            {{- end }}
            {{- if and .Values.zones .Values.requireSeparateZones }}
            - --separate-zones
            {{- end }}
            {{- if (.Values.restore).url }}
            - --restored
            {{- end }}
            - --statefulset={{ .Release.Name }}
            - --tls-stage={{ include "cairn.tlsStage" . }}
            {{- with .Values.storage.resize }}
            - --volume-size={{ . }}
            {{- end }}
            - --metrics-address=:{{ .Values.metrics.port }}
            {{- /* With a user name, the login also succeeds if config removes the password. */}}
            {{- range $flag, $value := dict "--user" "default" "--timeout" "10s" "--wait" "1m" }}
            {{- if not (contains $flag (join " " $reconciler.flags)) }}
            - {{ $flag }}={{ $value }}
            {{- end }}
            {{- end }}
            - --watch
            - --yes
            {{- range $reconciler.flags }}
            - {{ quote . }}
            {{- end }}
          env: {{- include "cairn.access" . | nindent 12 }}
          ports:
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          {{- with $reconciler.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts: {{- include "cairn.mounts" . | nindent 12 }}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
