{{- $proxy := .Values.proxy | default dict }}
{{- if $proxy.enabled }}
{{- /* The proxy admits the same clients as the nodes. */}}
{{- $directives := include "cairn.directives" . | fromJson }}
{{- $port := include "cairn.port" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- include "cairn.proxyLabels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 2 $proxy }}
  selector:
    matchLabels: {{- include "cairn.proxyLabels" . | nindent 6 }}
  template:
    metadata:
      {{- include "cairn.podMetadata" (list . "cairn.proxyLabels" $proxy) | nindent 6 }}
    spec:
      {{- include "cairn.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      {{- with $proxy.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      automountServiceAccountToken: false
      topologySpreadConstraints:
        {{- range compact (list "kubernetes.io/hostname" (and .Values.zones "topology.kubernetes.io/zone")) }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "cairn.proxyLabels" $ | nindent 14 }}
        {{- end }}
      # The proxy exits if no seed responds at startup. Waiting here avoids the restart backoff.
      initContainers:
        - name: wait
          {{- include "cairn.proxyContainer" . | nindent 10 }}
          args: [ping, "{{ include "cairn.domain" . }}:{{ $port }}", --timeout=10s, --wait=10m]
      containers:
        {{- /* A proxy has one listener, so a pod runs two during tls.migration. */}}
        {{- range $i, $listener := include "cairn.listeners" . | fromJsonArray }}
        {{- with $ }}
        {{- $metrics := and .Values.metrics.enabled (eq $i 0) }}
        {{- /* The metrics would count a TCP probe as a connection, and with TLS as a failed handshake. */}}
        {{- $probe := ternary "httpGet: {path: /metrics, port: metrics}" (printf "tcpSocket: {port: %s}" $listener.name) $metrics }}
        - name: proxy{{ if $i }}-{{ $listener.name }}{{ end }}
          {{- include "cairn.proxyContainer" . | nindent 10 }}
          args:
            - proxy
            # A ready node, or else any node. Scaling changes neither name, so it restarts no proxy.
            - {{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ $port }}
            - {{ include "cairn.domain" . }}:{{ $port }}
            - --listen=:{{ $listener.port }}
            # With a user name, the login also succeeds if config removes the password.
            - --user=default
            {{- if eq (get $directives "protected-mode") "no" }}
            - --protected-mode=no
            {{- end }}
            {{- if $listener.tls }}
            - --tls-cert-file=/etc/cairn/tls/tls.crt
            - --tls-key-file=/etc/cairn/tls/tls.key
            {{- if not (has (get $directives "tls-auth-clients") (list "no" "optional")) }}
            - --tls-ca-cert-file=/etc/cairn/tls/ca.crt
            {{- end }}
            {{- end }}
            {{- if $metrics }}
            - --metrics-address=:{{ .Values.metrics.port }}
            {{- end }}
            {{- range $user, $tag := $proxy.namespaces }}
            - {{ printf "--namespace=%s=%s" $user $tag | quote }}
            {{- end }}
            {{- range $proxy.splitTransactions }}
            - {{ print "--split-transactions=" . | quote }}
            {{- end }}
            {{- if not (has $proxy.spillLimit (list nil "")) }}
            - --spill-limit={{ kindIs "string" $proxy.spillLimit | ternary $proxy.spillLimit (int64 $proxy.spillLimit) }}
            {{- end }}
            {{- range $proxy.flags }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: {{ $listener.name }}, containerPort: {{ $listener.port }}}
            {{- if $metrics }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # No probe depends on the nodes, because an outage must not restart the proxy.
          readinessProbe:
            {{ $probe }}
            timeoutSeconds: 5
            periodSeconds: 5
          livenessProbe:
            {{ $probe }}
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
          {{- if semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
          # Keeps accepting connections until the Service has stopped routing to this pod.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          {{- end }}
        {{- end }}
        {{- end }}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
        # For long pipelines. The proxy bounds its files, whereas a sizeLimit would evict the pod.
        - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- include "cairn.proxyLabels" . | nindent 4 }}
spec:
  selector: {{- include "cairn.proxyLabels" . | nindent 4 }}
  ports:
    {{- include "cairn.servicePorts" . | indent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- include "cairn.proxyLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "cairn.proxyLabels" . | nindent 6 }}
{{- end }}
