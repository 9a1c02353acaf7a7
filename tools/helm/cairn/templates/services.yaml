# The Service for clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "cairn.labels" . | nindent 4 }}
  ports:
    {{- include "cairn.servicePorts" . | indent 4 }}
---
# A headless Service with DNS names for the nodes, which must discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cairn.labels" . | nindent 4 }}
  ports:
    {{- include "cairn.servicePorts" . | indent 4 }}
    - {name: bus, port: 16379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "cairn.labels" . | nindent 6 }}
---
# Some tools delete pods despite the budget, so their preStop hooks also take turns through this Lease.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: {{ .Release.Name }}-stop
  labels: {{- include "cairn.labels" . | nindent 4 }}
