apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ottla.fullname" . }}
  {{- include "ottla.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ottla.nodeLabels" . | nindent 6 }}
