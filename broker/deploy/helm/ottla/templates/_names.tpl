{{/* The name of the StatefulSet. Its limit of 52 characters leaves room for the revision label. */}}
{{- define "ottla.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-ottla" .Release.Name) (contains "ottla" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) -}}
{{- fail (printf "%s cannot name a StatefulSet and its Service: set fullnameOverride to at most 52 letters, digits and dashes, starting with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "ottla.domain" -}}
{{ include "ottla.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ottla.selectorLabels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/*
The name and the labels of the dedicated controllers. A StatefulSet's selector cannot change, so they
must not have the brokers' labels.
*/}}
{{- define "ottla.controllerName" -}}
{{- $name := printf "%s-controller" (include "ottla.fullname" .) -}}
{{- if gt (len $name) 52 }}{{ fail "with dedicatedControllers, set fullnameOverride to at most 41 characters" }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "ottla.controllerLabels" -}}
app.kubernetes.io/name: ottla-controller
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels that select both the brokers and the controllers. */}}
{{- define "ottla.nodeLabels" -}}
{{- if (.Values.dedicatedControllers).enabled -}}
ottla/cluster: {{ include "ottla.fullname" . | quote }}
{{- else -}}
{{ include "ottla.selectorLabels" . }}
{{- end -}}
{{- end }}

{{- define "ottla.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "ottla.labels" . | nindent 2 }}
{{- end }}

{{- define "ottla.serviceAccountName" -}}
{{- .Values.serviceAccountName | default (ternary (include "ottla.fullname" .) "" (eq (.Values.racks).enabled true)) -}}
{{- end }}
