{{- /* Forms the cluster once. If the Job's pod is interrupted, the next one continues. If the nodes
       have zones, shards are formed by zone; otherwise consecutive pods form a shard. */ -}}
{{- $members := int (add .Values.replicas 1) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-form
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 60
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cairn-form
    spec:
      restartPolicy: OnFailure
      {{- include "cairn.pod" . | nindent 6 }}
      containers:
        - name: form
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - cluster
            - create
            {{- range $member := until $members }}
            {{- range $shard := until (int $.Values.shards) }}
            - {{ $.Release.Name }}-{{ add (mul $shard $members) $member }}.{{ include "cairn.domain" $ }}:6379
            {{- end }}
            {{- end }}
            - --replicas={{ .Values.replicas }}
            {{- if and .Values.zones .Values.requireSeparateZones }}
            - --separate-zones
            {{- end }}
            - --yes
            - --wait=10m
          env: {{- include "cairn.access" . | nindent 12 }}
          {{- if .Values.tls.secretName }}
          volumeMounts: {{- include "cairn.mounts" . | nindent 12 }}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
          {{- end }}
