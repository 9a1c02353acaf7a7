{{- $directives := include "cairn.directives" . | fromJson }}
{{- $port := include "cairn.port" . | quote }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    cairn/pods: {{ include "cairn.pods" . | quote }}
spec:
  replicas: {{ include "cairn.pods" . }}
  serviceName: {{ .Release.Name }}-nodes
  # After an outage all pods must start together, because a replica is not ready without its primary.
  # With this policy a rollout ignores unready pods that it has not reached yet, and many Kubernetes
  # versions ignore minReadySeconds. The readiness probe and the preStop hook cover both.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy: {{- toYaml .Values.updateStrategy | nindent 4 }}
  selector:
    matchLabels: {{- include "cairn.labels" . | nindent 6 }}
  template:
    metadata:
      {{- include "cairn.podMetadata" (list . "cairn.labels" .Values) | nindent 6 }}
    spec:
      # The preStop hook's wait, then two minutes for a planned failover and a flush.
      terminationGracePeriodSeconds: {{ add (max .Values.stopWaitSeconds (.Values.drainSeconds | default 604800)) 120 }}
      {{- include "cairn.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: true # for the preStop hook
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "cairn.labels" . | nindent 14 }}
        {{- if .Values.zones }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "cairn.labels" . | nindent 14 }}
        {{- end }}
      {{- with include "cairn.restoreContainer" . }}
      initContainers: {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: cairn
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - server
            - /etc/cairn/conf/cairn.conf
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "cairn.domain" . }}
            - --cluster-host-label
            - $(NODE_NAME)
            {{- range $name, $file := dict "requirepass" "secrets/password" "masterauth" "secrets/password" "cluster-bus-secret" "bus/bus-secret" }}
            {{- if not (or (hasKey $directives $name) (hasKey $directives (print $name "-file"))) }}
            - --{{ $name }}-file
            - /etc/cairn/{{ $file }}
            {{- end }}
            {{- end }}
            {{- /* The reconciler raises it once the replicas are in sync. A restart must not. */}}
            {{- if not (hasKey $directives "replication-acks") }}
            - --cluster-managed-directives
            - replication-acks
            {{- end }}
            {{- with include "cairn.memory" . }}
            - --total-memory
            - {{ . }}
            {{- end }}
            {{- range $name, $value := include "cairn.migrationDirectives" . | fromYaml }}
            - --{{ $name }}
            - {{ quote $value }}
            {{- end }}
            {{- if .Values.zones }}
            - --availability-zone
            - $(ZONE)
            {{- end }}
          env:
            {{- if .Values.zones }}
            - name: ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            {{- end }}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- include "cairn.access" . | nindent 12 }}
            {{- if .Values.backup.credentials }}
            - {name: CAIRN_S3_CREDENTIALS_DIR, value: /etc/cairn/s3}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.backup.credentials }}
          envFrom:
            - secretRef: {name: {{ . }}}
          {{- end }}
          ports:
            {{- range include "cairn.listeners" . | fromJsonArray }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
            - {name: bus, containerPort: 16379}
            - {name: bus-udp, containerPort: 16379, protocol: UDP}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # A node does not respond during log replay. The other probes start after this one succeeds.
          startupProbe:
            exec: {command: [/usr/bin/cairn, ping, {{ $port }}, --no-auth]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ div (add .Values.startSeconds 4) 5 }}
            terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 120 }}
          # Fails for a replica that is not in sync, a voter that grants no leases yet, and an empty node.
          readinessProbe:
            exec: {command: [/usr/bin/cairn, ping, {{ $port }}, --in-step]}
            periodSeconds: 10
            timeoutSeconds: 5
          # A disk that stalls briefly must not cause a restart, nor must a change of password.
          livenessProbe:
            exec: {command: [/usr/bin/cairn, ping, {{ $port }}, --no-auth, --timeout, 10s]}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 120 }}
          # Delays a restart until the cluster can spare this node, and a scale-in until it is drained.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/cairn, cluster, pre-stop, {{ $port }}, --user=default, --service={{ include "cairn.domain" . }}, "--wait={{ int .Values.stopWaitSeconds }}s", "--dns-cache={{ add (dig "dnsCacheSeconds" 30 .Values.AsMap) 5 }}s"]}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cairn}
            - {name: conf, mountPath: /etc/cairn/conf, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: bus-secret, mountPath: /etc/cairn/bus, readOnly: true}
            {{- if .Values.backup.credentials }}
            - {name: backup-credentials, mountPath: /etc/cairn/s3, readOnly: true}
            {{- end }}
            {{- include "cairn.mounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: conf
          secret: {secretName: {{ .Release.Name }}-conf, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
        {{- include "cairn.secretVolume" (list . "bus-secret") | nindent 8 }}
        {{- with .Values.backup.credentials }}
        - name: backup-credentials
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- include "cairn.volumes" . | nindent 8 }}
        {{- include "cairn.restoreVolumes" . | nindent 8 }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
