{{- if (.Values.external).enabled }}
{{- $external := .Values.external }}
{{- if not (or (include "ottla.isSecure" .) $external.allowPlaintext) }}
{{- fail "external.enabled would give everyone outside full access: set security.enabled, or external.allowPlaintext" }}
{{- end }}
{{- range $id := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "ottla.fullname" $) $id }}
{{- $port := include "ottla.externalAddress" (list $ $id) | splitList ":" | last }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-ext
  {{- include "ottla.metadata" $ | nindent 2 }}
  {{- with $external.annotations }}
  annotations: {{ toJson . | replace "{id}" (toString $id) }}
  {{- end }}
spec:
  type: {{ $external.type | default "LoadBalancer" }}
  # A broker leads partitions before it is ready, and while it stops.
  publishNotReadyAddresses: true
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: kafka, port: {{ $port }}, targetPort: external, appProtocol: tcp{{ if eq $external.type "NodePort" }}, nodePort: {{ $port }}{{ end }}}
{{- end }}
{{- end }}
