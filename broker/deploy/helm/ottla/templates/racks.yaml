{{- if (.Values.racks).enabled }}
{{- $role := printf "ottla:%s:%s" .Release.Namespace (include "ottla.fullname" .) }}
{{- if not .Values.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "ottla.fullname" . }}
  {{- include "ottla.metadata" . | nindent 2 }}
  annotations:
    # The pods of an earlier revision need these three objects.
    helm.sh/resource-policy: keep
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role | quote }}
  annotations:
    helm.sh/resource-policy: keep
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role | quote }}
  annotations:
    helm.sh/resource-policy: keep
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "ottla.serviceAccountName" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
