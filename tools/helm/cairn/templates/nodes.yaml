apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  replicas: {{ mul .Values.shards (add .Values.replicas 1) }}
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
      labels: {{- include "cairn.labels" . | nindent 8 }}
      {{- if .Values.metrics.enabled }}
      annotations: {{- include "cairn.scrape" . | nindent 8 }}
      {{- end }}
    spec:
      # The preStop hook's wait, then two minutes for a planned failover and a flush.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 120 }}
      {{- include "cairn.pod" . | nindent 6 }}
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
      containers:
        - name: cairn
          {{- include "cairn.container" . | nindent 10 }}
          args:
            - server
            - /etc/cairn/conf/cairn.conf
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "cairn.domain" . }}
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
            {{- include "cairn.access" . | nindent 12 }}
          {{- with .Values.backup.credentials }}
          envFrom:
            - secretRef: {name: {{ . }}}
          {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: bus-udp, containerPort: 16379, protocol: UDP}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # A node does not respond during log replay. The other probes start after this one succeeds.
          startupProbe:
            exec: {command: [/usr/bin/cairn, ping]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ div (add .Values.startSeconds 4) 5 }}
          # Fails for a replica that is not in sync, a voter that grants no leases yet, and an empty node.
          readinessProbe:
            exec: {command: [/usr/bin/cairn, ping, --in-step]}
            periodSeconds: 10
            timeoutSeconds: 5
          # A disk that stalls briefly must not cause a restart.
          livenessProbe:
            exec: {command: [/usr/bin/cairn, ping, --timeout, 10s]}
            periodSeconds: 30
            timeoutSeconds: 15
            failureThreshold: 6
          # Delays shutdown until the cluster can tolerate the loss of this node.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/cairn, ping, --safe-to-stop, "--wait={{ int .Values.stopWaitSeconds }}s"]}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cairn}
            - {name: conf, mountPath: /etc/cairn/conf, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "cairn.mounts" . | nindent 12 }}
      volumes:
        - name: conf
          secret: {secretName: {{ .Release.Name }}-conf, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
        {{- include "cairn.volumes" . | nindent 8 }}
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
