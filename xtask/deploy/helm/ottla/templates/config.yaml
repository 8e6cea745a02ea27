{{- $name := include "ottla.fullname" . }}
{{- $controllers := int .Values.controllers }}
{{- $isSecure := include "ottla.isSecure" . }}
{{- $listeners := ternary "CLIENTS://HOST:9092,INTERNAL://HOST:9094" "PLAINTEXT://HOST:9092" (not (empty $isSecure)) }}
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
    listeners={{ replace "HOST" "" $listeners }},CONTROLLER://:9093
    ottla.quorum.bootstrap.brokers={{ untilStep $controllers (int $.Values.replicas) 1 | join "," }}
    {{- else }}
    process.roles=broker
    listeners={{ replace "HOST" "" $listeners }}
    {{- end }}
    {{- $host := printf "%s-%d.%s" $name $id (include "ottla.domain" $) }}
    {{- /* A node checks its certificate against each advertised host, by default the pod's short name. */}}
    advertised.listeners={{ replace "HOST" $host $listeners }}{{ if and $isSecure (lt $id $controllers) }},CONTROLLER://{{ $host }}:9093{{ end }}
    {{- $shared | nindent 4 }}
  {{- end }}
  {{- if $isSecure }}
  # Commands in a pod connect with the node's certificate.
  client.properties: |
    security.protocol=SSL
    {{- include "ottla.stores" . | nindent 4 }}
  # The pre-stop hook connects to 127.0.0.1, which the certificate need not name.
  probe.properties: |
    security.protocol=SSL
    ssl.endpoint.identification.algorithm=
    {{- include "ottla.trustStore" . | nindent 4 }}
  {{- end }}
