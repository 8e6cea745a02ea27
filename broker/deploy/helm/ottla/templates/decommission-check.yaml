{{- $name := include "ottla.fullname" . }}
{{- $replicas := int .Values.replicas }}
{{- $installed := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- /* Without an API server, the output may be applied by a tool that knows no hooks. */}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "" }}
{{- $bootstrap := list }}
{{- range until (min 3 $replicas | int) }}
{{- $bootstrap = append $bootstrap (printf "%s-%d.%s:%d" $name . (include "ottla.domain" $) (ternary 9092 9094 (empty (include "ottla.isSecure" $)))) }}
{{- end }}
# Refuses an upgrade or a rollback that would remove a broker with replicas. Helm's error names this pod.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-check-that-removed-brokers-are-decommissioned
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: ottla-check
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
  annotations:
    helm.sh/hook: pre-rollback{{ if lt $replicas $installed }},pre-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "ottla.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: check
      {{- include "ottla.containerSettings" . | nindent 6 }}
      command: [bash, -c, {{ .Files.Get "scripts/check-decommissioned.sh" | toJson }}, check]
      args: ["{{ $replicas }}", {{ join "," $bootstrap | quote }}]
      resources:
        limits: {cpu: 250m, memory: 256Mi}
      envFrom:
        - configMapRef: {name: {{ $name }}-scale, optional: true}
      env:
        {{- if include "ottla.isSecure" . }}
        - {name: CLIENT_PROPERTIES, value: {{ printf "security.protocol=SSL\n%s" (include "ottla.stores" .) | toJson }}}
        {{- end }}
        {{- range .Values.env }}
        - {{ toJson . }}
        {{- end }}
      volumeMounts:
        {{- include "ottla.sharedMounts" . | indent 8 }}
  volumes:
    {{- include "ottla.sharedVolumes" . | indent 4 }}
{{- end }}
