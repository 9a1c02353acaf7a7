{{- /* Every permission is limited to named objects of this release. */ -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-reconciler
  labels: {{- include "cairn.reconcilerLabels" . | nindent 4 }}
  # Its pull secrets and tokens stay valid in a reinstallation. Until then, it has no permissions.
  annotations: {helm.sh/resource-policy: keep}
{{- if dig "create" true (.Values.rbac | default dict) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-reconciler
  labels: {{- include "cairn.labels" . | nindent 4 }}
rules:
  # Brings back a pod that stopped before it was drained. A change through the scale subresource
  # would make Helm's next server-side apply fail with a conflict.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote .Release.Name }}]
    verbs: [get, patch]
  # Blocks changes of TLS that would stop the cluster.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames:
      {{- range list "off" "listen" "prefer" "require" "on" }}
      - {{ $.Release.Name }}-tls-{{ . }}
      {{- end }}
    verbs: [get, create, patch, delete]
  {{- if (.Values.restore).url }}
  # Records that the backup must not be restored again.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .Release.Name }}-restore]
    verbs: [get, patch]
  {{- end }}
  {{- if .Values.storage.resize }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range until (include "cairn.pods" . | int) }}
      - data-{{ $.Release.Name }}-{{ . }}
      {{- end }}
    verbs: [get, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "cairn.labels" . | nindent 4 }}
rules:
  # A stopping pod finds out whether it will be started again.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote .Release.Name }}]
    verbs: [get]
  # Stopping pods take turns.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ .Release.Name }}-stop]
    verbs: [get, patch]
{{- range $role, $account := dict "reconciler" (print .Release.Name "-reconciler") "nodes" (.Values.serviceAccountName | default "default") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $.Release.Name }}-{{ $role }}
  labels: {{- include "cairn.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $.Release.Name }}-{{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
