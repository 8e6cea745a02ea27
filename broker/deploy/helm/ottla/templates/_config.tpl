{{/*
The cluster id. The default depends only on names, so that every rendering gives the same one. With
the final "A", it is 16 bytes in base64, like Kafka's.
*/}}
{{- define "ottla.clusterId" -}}
{{- $hash := printf "%s/%s" .Release.Namespace (include "ottla.fullname" .) | sha256sum -}}
{{- .Values.clusterId | default (printf "%sA" (trunc 21 $hash)) -}}
{{- end }}

{{- define "ottla.voters" -}}
{{- $voters := list -}}
{{- range $id := until (int .Values.controllers) -}}
{{- if ($.Values.dedicatedControllers).enabled -}}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" (add 1000 $id) (include "ottla.controllerName" $) $id (include "ottla.domain" $)) -}}
{{- else -}}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" $id (include "ottla.fullname" $) $id (include "ottla.domain" $)) -}}
{{- end -}}
{{- end -}}
{{- join "," $voters -}}
{{- end }}

{{/* A value of `config`. Helm reads numbers as floats, and would print 1073741824 as 1.073741824e+09. */}}
{{- define "ottla.value" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) -}}
{{- printf "%.0f" . -}}
{{- else -}}
{{- toString . | replace "\\" "\\\\" -}}
{{- end -}}
{{- end }}

{{/*
The keys that all nodes share. The registration never times out: a broker that gave up waiting for
the quorum would stop one of its voters, and the restart backoff would keep the voters apart.
*/}}
{{- define "ottla.sharedConfig" -}}
{{- $config := dict
  "initial.broker.registration.timeout.ms" "2147483647"
  "ottla.balancer.enable" "true"
-}}
{{- $reserved := list
  "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners" "controller.listener.names"
  "controller.quorum.voters" "controller.quorum.bootstrap.servers" "ottla.quorum.bootstrap.brokers"
  "log.dir" "log.dirs" "metadata.log.dir" "ottla.admin.listener" "ottla.config.fallback.file"
-}}
{{- if (.Values.registry).enabled -}}
{{- $_ := set $config "ottla.registry.listener" "0.0.0.0:8081" -}}
{{- $reserved = append $reserved "ottla.registry.listener" -}}
{{- end -}}
{{- if (.Values.racks).enabled -}}
{{- $reserved = append $reserved "broker.rack" -}}
{{- end -}}
{{- if and (.Values.external).enabled (not (include "ottla.isSecure" .)) -}}
{{- $_ := set $config "listener.security.protocol.map" "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT" -}}
{{- end -}}
{{- if include "ottla.isSecure" . -}}
{{- $_ := set $config "sasl.enabled.mechanisms" "SCRAM-SHA-512" -}}
{{- $reserved = concat $reserved (list "listener.security.protocol.map" "security.inter.broker.protocol") -}}
{{- range include "ottla.securityConfig" . | splitList "\n" -}}
{{- $reserved = append $reserved (splitList "=" . | first) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := .Values.config -}}
{{- if has $key $reserved -}}
{{- fail (printf "config must not set %s: the chart sets it" $key) -}}
{{- end -}}
{{- $_ := set $config $key $value -}}
{{- end -}}
controller.listener.names=CONTROLLER
ottla.admin.listener=0.0.0.0:9644
{{- if include "ottla.isSecure" . }}
{{ include "ottla.securityConfig" . }}
{{- end }}
{{- range $key, $value := $config }}
{{ $key }}={{ include "ottla.value" $value }}
{{- end }}
{{- end }}

{{/* A broker's address outside Kubernetes. It takes a list of the root and the broker's id. */}}
{{- define "ottla.externalAddress" -}}
{{- $external := (first .).Values.external -}}
{{- $host := required "external.enabled needs external.host, such as kafka-{id}.example.com" $external.host -}}
{{- $port := $external.port | default 9095 -}}
{{- if eq $external.type "NodePort" -}}
{{- $port = add ($external.firstNodePort | default 30092) (last .) -}}
{{- else if and (gt (last .) 0) (not (contains "{id}" $host)) -}}
{{- fail "external.host needs {id}, so that each broker has an address of its own" -}}
{{- end -}}
{{ replace "{id}" (toString (last .)) $host }}:{{ $port }}
{{- end }}

{{/*
Each configuration has a ConfigMap of its own, so a pod keeps its file until the rolling update
reaches it. The hash omits the keys of single pods, so that adding a broker restarts no other.
*/}}
{{- define "ottla.configName" -}}
{{- $inputs := list (include "ottla.sharedConfig" .) (.Values.persistence.disks | default 1 | int) -}}
{{- if (.Values.external).enabled }}{{ $inputs = append $inputs (include "ottla.externalAddress" (list . 0)) }}{{ end -}}
{{ include "ottla.fullname" . }}-config-{{ toJson $inputs | sha256sum | trunc 10 }}
{{- end }}

{{/* The wait for a safe stop, the controlled shutdown, and a minute to sync and close the logs. */}}
{{- define "ottla.gracePeriod" -}}
{{- $shutdown := dig "ottla.controlled.shutdown.max.ms" 30000 (.Values.config | default dict) | int64 -}}
{{- add .Values.safeStopTimeoutSeconds (div $shutdown 1000) 60 -}}
{{- end }}
