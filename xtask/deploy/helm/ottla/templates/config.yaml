{{- $name := include "ottla.fullname" . }}
{{- $controllers := int .Values.controllers }}
{{- $shared := include "ottla.sharedConfig" . }}
# One file for each pod, which selects it by its name: the image has no shell to compute a node id.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  {{- range $id := until (int .Values.replicas) }}
  {{ $name }}-{{ $id }}.properties: |
    node.id={{ $id }}
    {{- if lt $id $controllers }}
    process.roles=broker,controller
    listeners=PLAINTEXT://:9092,CONTROLLER://:9093
    ottla.quorum.bootstrap.brokers={{ untilStep $controllers (int $.Values.replicas) 1 | join "," }}
    {{- else }}
    process.roles=broker
    listeners=PLAINTEXT://:9092
    {{- end }}
    advertised.listeners=PLAINTEXT://{{ $name }}-{{ $id }}.{{ include "ottla.domain" $ }}:9092
    {{- $shared | nindent 4 }}
  {{- end }}
