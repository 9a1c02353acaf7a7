{{- /* Rejects values and upgrades that would harm a running cluster. */ -}}
{{- range $name, $value := dict "password" .Values.password "busSecret" .Values.busSecret "image.tag" .Values.image.tag }}
{{- if and (not (kindIs "string" $value)) (contains "e" (float64 $value | toString)) }}
{{- fail (printf "%s: Helm would change this number in the next upgrade: quote it, or use --set-string. In an existing release, pass the text that the running pods use" $name) }}
{{- end }}
{{- end }}
{{- /* The defaults of chart 1.2 and earlier lack this key. */}}
{{- if and .Chart.AppVersion (not (hasKey .Values "extraVolumeMounts")) (ne (toString .Values.image.tag) .Chart.AppVersion) }}
{{- fail (printf "image.tag: --reuse-values has kept an image that may be too old for this chart: set image.tag=%s, or use --reset-then-reuse-values" .Chart.AppVersion) }}
{{- end }}
{{- if not (regexMatch "^[a-z0-9-]{1,52}$" .Release.Name) }}
{{- fail "the release's name is part of DNS names and labels: use at most 52 characters, and no dots" }}
{{- end }}
{{- if and .Values.tls.migration (not .Values.tls.secretName) }}
{{- fail "tls.migration needs tls.secretName" }}
{{- end }}
# Kubernetes rejects a change of a StatefulSet's claim template, but does not say what to do instead.
# The same upgrade fails on this object, whose name does.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-keep-storage.size-and-set-storage.resize
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
immutable: true
data:
  size: {{ include "cairn.bytes" .Values.storage.size | quote }}
---
# The reconciler occupies the names of the TLS stages that cannot follow the current one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-tls-{{ include "cairn.tlsStage" . }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
data:
  stage: {{ include "cairn.tlsStage" . | quote }}
