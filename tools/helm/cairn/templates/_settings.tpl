{{- /* Settings that are derived from the values. "helm upgrade --reuse-values" omits the defaults
       that an earlier chart lacked, so every value that is newer than chart 1.1 may be absent. */ -}}

{{- define "cairn.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "cairn.pods" -}}
{{ mul .Values.shards (add .Values.replicas 1) }}
{{- end }}

{{- /* With one replica, waiting for it would block writes whenever a pod is down. */ -}}
{{- define "cairn.acks" -}}
{{ ternary 1 0 (ge (int .Values.replicas) 2) }}
{{- end }}

{{- /* The directives in config, as JSON. The last occurrence of each applies. */ -}}
{{- define "cairn.directives" -}}
{{- $directives := dict }}
{{- range splitList "\n" (.Values.config | default "" | lower) }}
{{- $words := regexSplit "\\s+" (trim .) -1 }}
{{- $_ := set $directives (first $words) (rest $words | join " " | trimAll "\"'") }}
{{- end }}
{{- toJson $directives }}
{{- end }}

{{- /* off, on, or the value of tls.migration. */ -}}
{{- define "cairn.tlsStage" -}}
{{ if .Values.tls.secretName }}{{ .Values.tls.migration | default "on" }}{{ else }}off{{ end }}
{{- end }}

{{- /* The client ports, as JSON. Probes and tools use the first. */ -}}
{{- define "cairn.listeners" -}}
{{- $plain := dict "name" "redis" "port" "6379" "tls" false }}
{{- $secure := dict "name" "rediss" "port" "6380" "tls" true }}
{{- $stages := dict "off" (list $plain) "listen" (list $plain $secure) "prefer" (list $secure $plain) "require" (list $secure) }}
{{- $_ := set $stages "on" (list (dict "name" "redis" "port" "6379" "tls" true)) }}
{{- get $stages (include "cairn.tlsStage" .) | toJson }}
{{- end }}

{{- define "cairn.port" -}}
{{ (include "cairn.listeners" . | fromJsonArray | first).port }}
{{- end }}

{{- define "cairn.servicePorts" -}}
{{- range include "cairn.listeners" . | fromJsonArray }}
- {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
{{- end }}
{{- end }}

{{- /* The directives for tls.migration. The cluster bus keeps its port and its secret. */ -}}
{{- define "cairn.migrationDirectives" -}}
{{- with .Values.tls.migration }}
tls-port: "6380"
tls-cert-file: /etc/cairn/tls/tls.crt
tls-key-file: /etc/cairn/tls/tls.key
tls-ca-cert-file: /etc/cairn/tls/ca.crt
cluster-port: "16379"
{{- if ne . "listen" }}
tls-replication: "yes"
cluster-seeds: {{ include "cairn.domain" $ }}:6380@16379
{{- end }}
{{- if eq . "require" }}
port: "0"
{{- end }}
{{- end }}
{{- end }}

{{- /* total-memory, unless the node can derive it. By default, it would take half of its host. */ -}}
{{- define "cairn.memory" -}}
{{- $directives := include "cairn.directives" . | fromJson }}
{{- if not (or ((.Values.resources).limits).memory (hasKey $directives "total-memory") (hasKey $directives "memory-limit")) }}
{{- max 256 (div (((.Values.resources).requests).memory | default "1Gi" | include "cairn.bytes") 1048576) }}mb
{{- end }}
{{- end }}

{{- /* Converts a Kubernetes quantity. */ -}}
{{- define "cairn.bytes" -}}
{{- $unit := toString . | regexFind "[a-zA-Z]*$" }}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (toString . | trimSuffix $unit) (get $units $unit) | int64 }}
{{- end }}
