{{/* Not empty with `security.enabled`. Values that `--reuse-values` carries over may lack `security`. */}}
{{- define "ottla.isSecure" -}}
{{- if (.Values.security).enabled }}true{{ end -}}
{{- end }}

{{/* The DNS name of the bootstrap Service. */}}
{{- define "ottla.serviceHost" -}}
{{ include "ottla.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ottla.tlsSecret" -}}
{{- required "security.enabled needs security.tlsSecret, the Secret with the nodes' certificate" .Values.security.tlsSecret -}}
{{- end }}

{{- define "ottla.trustStore" -}}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/ottla-tls/ca.crt
{{- end }}

{{- define "ottla.stores" -}}
ssl.keystore.type=PEM
ssl.keystore.location=/etc/ottla-tls/node.pem
{{ include "ottla.trustStore" . }}
{{- end }}

{{/* The security keys of all nodes, which `config` must not set. */}}
{{- define "ottla.securityConfig" -}}
inter.broker.listener.name=INTERNAL
ottla.admin.security.protocol=SSL
{{ include "ottla.stores" . }}
listener.name.internal.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users={{ include "ottla.value" (prepend (.Values.security.superUsers | default list) .Values.security.nodePrincipal | join ";") }}
{{- end }}
