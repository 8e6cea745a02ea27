# Gives each pod its DNS name. No pod is ready before the voters have found each other, so the names
# must resolve earlier.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.fullname" . }}-headless
  {{- include "ottla.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.nodeLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp}
    - {name: controller, port: 9093, targetPort: controller, appProtocol: tcp}
    {{- if include "ottla.isSecure" . }}
    - {name: internal, port: 9094, targetPort: internal, appProtocol: tcp}
    {{- end }}
    - {name: admin, port: 9644, targetPort: admin, appProtocol: {{ if include "ottla.isSecure" . }}https{{ else }}http{{ end }}}
---
# The bootstrap address of clients. It leads only to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.fullname" . }}
  {{- include "ottla.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "ottla.selectorLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp}
    {{- if (.Values.registry).enabled }}
    - {name: registry, port: 8081, targetPort: registry, appProtocol: {{ if include "ottla.isSecure" . }}https{{ else }}http{{ end }}}
    {{- end }}
