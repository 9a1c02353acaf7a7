{{- /* After "helm upgrade --reuse-values" from chart 1.1, the defaults under proxy are absent. */ -}}
{{- $proxy := .Values.proxy | default dict }}
{{- if $proxy.enabled }}
{{- /* The proxy admits the same clients as the nodes. The last occurrence of a directive applies. */}}
{{- $directives := dict }}
{{- range splitList "\n" (.Values.config | default "" | lower) }}
{{- $words := regexSplit "\\s+" (trim .) -1 }}
{{- $_ := set $directives (first $words) (rest $words | join " " | trimAll "\"'") }}
{{- end }}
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
      labels: {{- include "cairn.proxyLabels" . | nindent 8 }}
      {{- if .Values.metrics.enabled }}
      annotations: {{- include "cairn.scrape" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "cairn.pod" . | nindent 6 }}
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
          args: [ping, "{{ include "cairn.domain" . }}:6379", --timeout=10s, --wait=10m]
      containers:
        - name: proxy
          {{- include "cairn.proxyContainer" . | nindent 10 }}
          args:
            - proxy
            # A ready node, or else any node. Scaling changes neither name, so it restarts no proxy.
            - {{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:6379
            - {{ include "cairn.domain" . }}:6379
            - --listen=:6379
            # With a user name, the login also succeeds if config removes the password.
            - --user=default
            {{- if eq (get $directives "protected-mode") "no" }}
            - --protected-mode=no
            {{- end }}
            {{- if .Values.tls.secretName }}
            - --tls-cert-file=/etc/cairn/tls/tls.crt
            - --tls-key-file=/etc/cairn/tls/tls.key
            {{- if not (has (get $directives "tls-auth-clients") (list "no" "optional")) }}
            - --tls-ca-cert-file=/etc/cairn/tls/ca.crt
            {{- end }}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            - --metrics-address=:{{ .Values.metrics.port }}
            {{- end }}
            {{- range $proxy.flags }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # No probe depends on the nodes: an outage must not restart the proxy, and with --wait, the
          # cluster is formed only after all pods are ready.
          readinessProbe:
            {{- include "cairn.proxyProbe" . | nindent 12 }}
            periodSeconds: 5
          livenessProbe:
            {{- include "cairn.proxyProbe" . | nindent 12 }}
            periodSeconds: 10
            failureThreshold: 6
          {{- if semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
          # Keeps accepting connections until the Service has stopped routing to this pod.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          {{- end }}
      {{- if .Values.tls.secretName }}
      volumes: {{- include "cairn.volumes" . | nindent 8 }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- include "cairn.proxyLabels" . | nindent 4 }}
spec:
  selector: {{- include "cairn.proxyLabels" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379}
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
