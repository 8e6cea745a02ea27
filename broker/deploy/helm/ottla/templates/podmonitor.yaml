{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "ottla.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (include "ottla.labels" . | fromYaml) (.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "ottla.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
      {{- if include "ottla.isSecure" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ottla.serviceHost" . }}
        ca:
          secret: {name: {{ include "ottla.tlsSecret" . | quote }}, key: {{ .Values.security.trustStoreKey | quote }}}
      {{- end }}
      {{- with .Values.podMonitor.loginSecret }}
      basicAuth:
        username: {name: {{ . | quote }}, key: username}
        password: {name: {{ . | quote }}, key: password}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: ottla}
        - {action: replace, targetLabel: cluster, replacement: "{{ .Release.Namespace }}/{{ include "ottla.fullname" . }}"}
        # A pod keeps its name across restarts, but not its address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
