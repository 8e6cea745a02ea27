{{- $name := include "ottla.fullname" . }}
{{- $replicas := int .Values.replicas }}
{{- $isDedicated := eq (.Values.dedicatedControllers).enabled true }}
{{- $combined := ternary 0 (int .Values.controllers) $isDedicated }}
{{- $isSecure := include "ottla.isSecure" . }}
{{- $isExternal := (.Values.external).enabled }}
{{- $listeners := ternary "CLIENTS://HOST:9092,INTERNAL://HOST:9094" "PLAINTEXT://HOST:9092" (not (empty $isSecure)) }}
{{- $shared := include "ottla.sharedConfig" . }}
{{- $fallback := "ottla.config.fallback.file=/var/lib/ottla/last-valid.properties" }}
# One file for each pod, which selects it by its name. It remains for the pods of an earlier revision.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.configName" . }}
  {{- include "ottla.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: PruneLast=true
data:
  {{- range $id := until $replicas }}
  {{- $isController := lt $id $combined }}
  {{- $host := printf "%s-%d.%s" $name $id (include "ottla.domain" $) }}
  {{ $name }}-{{ $id }}.properties: |
    node.id={{ $id }}
    process.roles=broker{{ if $isController }},controller{{ end }}
    listeners={{ replace "HOST" "" $listeners }}{{ if $isExternal }},EXTERNAL://:9095{{ end }}{{ if $isController }},CONTROLLER://:9093{{ end }}
    {{- /* A node checks its certificate against each advertised host, by default the pod's short name. */}}
    advertised.listeners={{ replace "HOST" $host $listeners }}
    {{- if $isExternal }},EXTERNAL://{{ include "ottla.externalAddress" (list $ $id) }}{{ end }}
    {{- if and $isSecure $isController }},CONTROLLER://{{ $host }}:9093{{ end }}
    {{- if $isController }}
    ottla.quorum.bootstrap.brokers={{ untilStep $combined $replicas 1 | join "," }}
    {{- end }}
    log.dirs=/var/lib/ottla/data{{ range untilStep 1 (int $.Values.persistence.disks) 1 }},/var/lib/ottla-{{ . }}/data{{ end }}
    {{- /* An update starts with the last pod, which must fail on an invalid file and so stop the update. */}}
    {{- if lt (add1 $id) $replicas }}
    {{ $fallback }},/etc/ottla/{{ $name }}-{{ $id }}.previous
    {{- end }}
    {{- $shared | nindent 4 }}
  {{- /* A pod that was the last has kept no copy of its file. */}}
  {{- range dig "spec" "volumes" list (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $id)) }}
  {{- if eq .name "config" }}
  {{- $files := (lookup "v1" "ConfigMap" $.Release.Namespace .configMap.name).data | default dict }}
  {{- $suffix := ternary "previous" "properties" (eq .configMap.name (include "ottla.configName" $)) }}
  {{- with get $files (printf "%s-%d.%s" $name $id $suffix) }}
  {{ $name }}-{{ $id }}.previous: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- range $ordinal := until (ternary (int .Values.controllers) 0 $isDedicated) }}
  {{- $pod := printf "%s-%d" (include "ottla.controllerName" $) $ordinal }}
  {{ $pod }}.properties: |
    node.id={{ add 1000 $ordinal }}
    process.roles=controller
    listeners=CONTROLLER://:9093
    advertised.listeners=CONTROLLER://{{ $pod }}.{{ include "ottla.domain" $ }}:9093
    ottla.quorum.bootstrap.brokers={{ until $replicas | join "," }}
    log.dirs=/var/lib/ottla/data
    {{ $fallback }}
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
