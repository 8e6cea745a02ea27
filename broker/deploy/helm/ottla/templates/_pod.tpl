{{/* The fields that all pods share. */}}
{{- define "ottla.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "ottla.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- with .Values.securityContext }}
securityContext: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The volumes with credentials and the user's own, and their mounts. */}}
{{- define "ottla.sharedVolumes" -}}
{{- if include "ottla.isSecure" . }}
- name: tls
  secret:
    secretName: {{ include "ottla.tlsSecret" . | quote }}
    # 0440: the files belong to root and to fsGroup.
    defaultMode: 288
    items:
      - {key: {{ .Values.security.keyStoreKey | quote }}, path: node.pem}
      - {key: {{ .Values.security.trustStoreKey | quote }}, path: ca.crt}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "ottla.sharedMounts" -}}
{{- if include "ottla.isSecure" . }}
- {name: tls, mountPath: /etc/ottla-tls, readOnly: true}
{{- end }}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}
