{{- /* Adds or removes nodes when an upgrade changes the number of pods. Both commands resume if the
       Job's pod is interrupted. */ -}}
{{- $pods := int (mul .Values.shards (add .Values.replicas 1)) }}
{{- $before := int .Values.scaleFrom }}
{{- if not $before }}
{{- $before = int (dig "spec" "replicas" $pods (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name)) }}
{{- end }}
{{- if ne $pods $before }}
{{- $grow := gt $pods $before }}
apiVersion: batch/v1
kind: Job
metadata:
  labels: {{- include "cairn.labels" . | nindent 4 }}
  {{- if $grow }}
  # Not a hook: with --wait, hooks run once all pods are ready, and new pods are ready only after this Job.
  name: {{ .Release.Name }}-add-{{ .Release.Revision }}
  {{- else }}
  name: {{ .Release.Name }}-remove
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
spec:
  backoffLimit: {{ ternary 60 3 $grow }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cairn-scale
    spec:
      restartPolicy: OnFailure
      {{- include "cairn.pod" . | nindent 6 }}
      containers:
        - name: scale
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - cluster
            - {{ ternary "add" "remove" $grow }}
            - {{ .Release.Name }}-0.{{ include "cairn.domain" . }}:6379
            {{- /* An addition lists all pods, so that existing shards receive further replicas. */}}
            {{- range $pod := ternary (until $pods) (untilStep $pods $before 1) $grow }}
            - {{ $.Release.Name }}-{{ $pod }}.{{ include "cairn.domain" $ }}:6379
            {{- end }}
            - {{ ternary (printf "--replicas=%d" (int .Values.replicas)) "--keep-shards" $grow }}
            {{- if not $grow }}
            - --ignore-missing
            {{- end }}
            - --yes
            - --wait=10m
          env: {{- include "cairn.access" . | nindent 12 }}
          {{- if .Values.tls.secretName }}
          volumeMounts: {{- include "cairn.mounts" . | nindent 12 }}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
          {{- end }}
{{- end }}
