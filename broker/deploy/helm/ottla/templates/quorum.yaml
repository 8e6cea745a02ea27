{{- $name := printf "%s-quorum" (include "ottla.fullname" .) }}
{{- $data := dict "OTTLA_CLUSTER_ID" (include "ottla.clusterId" .) "OTTLA_CONTROLLER_QUORUM_VOTERS" (include "ottla.voters" .) }}
{{- if and (not (.Values.dedicatedControllers).enabled) (gt (int .Values.controllers) (int .Values.replicas)) }}
{{- fail (printf "controllers (%d) exceeds replicas (%d): every controller is one of the pods" (int .Values.controllers) (int .Values.replicas)) }}
{{- end }}
{{- $protocols := "OTTLA_LISTENER_SECURITY_PROTOCOL_MAP" }}
{{- if include "ottla.isSecure" . }}
{{- $_ := set $data $protocols "CLIENTS:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL" }}
{{- end }}
{{- $installedData := (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if and $installedData (ne (hasKey ($installedData | default dict) $protocols) (hasKey $data $protocols)) }}
{{- fail (printf "security.enabled cannot change while the cluster runs, because a restarted pod could not reach the others. Uninstall the release, delete the ConfigMap %s, keep the volumes, and install it again" $name) }}
{{- end }}
{{- range $key, $installed := $installedData }}
{{- if and (hasKey $data $key) (ne $installed (get $data $key)) }}
{{- fail (printf "the cluster id and the voters are fixed at the first start, but %s would change from %s to %s. Restore controllers, dedicatedControllers, clusterId and clusterDomain; or, to start a new cluster, uninstall this one and delete its volumes and the ConfigMap %s" $key $installed (get $data $key) $name) }}
{{- end }}
{{- end }}
# The settings that the volumes were formatted with, and the protocols between the pods. The API
# server refuses to change them, also where the chart is applied without Helm. Like the volumes,
# they remain after an uninstall.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "ottla.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- toYaml $data | nindent 2 }}
