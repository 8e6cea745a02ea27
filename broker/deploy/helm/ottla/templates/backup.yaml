{{- /* Values that `--reuse-values` carries over may lack `backup`. */}}
{{- if (.Values.backup).enabled }}
{{- $backup := .Values.backup }}
{{- $name := printf "%s-backup" (include "ottla.fullname" .) }}
{{- if gt (len $name) 52 }}{{ fail "with backup.enabled, set fullnameOverride to at most 45 characters" }}{{ end }}
{{- $isSecure := include "ottla.isSecure" . }}
{{- if and $isSecure (not $backup.clientConfigSecret) }}
{{- fail "with security.enabled, backup.enabled needs backup.clientConfigSecret, the Secret with the job's login" }}
{{- end }}

{{- $store := list (required "backup.enabled needs backup.url" $backup.url) }}
{{- range $key, $value := $backup.storeOptions }}
{{- $store = append $store (printf "--store-option=%s=%v" $key $value) }}
{{- end }}
{{- if $backup.keySecret }}
{{- $store = append $store "--key-file=/etc/ottla-backup-key/key" }}
{{- end }}
{{- $create := concat (list "backup" "create") $store (list (printf "--bootstrap=%s:9092" (include "ottla.serviceHost" .))) }}
{{- if $backup.clientConfigSecret }}
{{- $create = append $create "--command-config=/etc/ottla-backup-client/client.properties" }}
{{- end }}
{{- $create = concat $create ($backup.extraArgs | default list) }}

{{- /* The job gets the trusted authorities, but not the nodes' key. 288 is 0440. */}}
{{- $volumes := .Values.extraVolumes | default list }}
{{- $mounts := .Values.extraVolumeMounts | default list }}
{{- $secrets := list
  (list "backup-key" $backup.keySecret "key" "key")
  (list "backup-client" $backup.clientConfigSecret "client.properties" "client.properties")
}}
{{- if $isSecure }}
{{- $secrets = append $secrets (list "tls" (include "ottla.tlsSecret" .) .Values.security.trustStoreKey "ca.crt") }}
{{- end }}
{{- range $secrets }}
{{- if index . 1 }}
{{- $items := list (dict "key" (index . 2) "path" (index . 3)) }}
{{- $volumes = append $volumes (dict "name" (first .) "secret" (dict "secretName" (index . 1) "defaultMode" 288 "items" $items)) }}
{{- $mounts = append $mounts (dict "name" (first .) "mountPath" (printf "/etc/ottla-%s" (first .)) "readOnly" true) }}
{{- end }}
{{- end }}

{{- $shared := merge (include "ottla.containerSettings" . | fromYaml) (pick $backup "env" "envFrom" "resources") (dict "command" (list "ottla") "volumeMounts" $mounts) }}
{{- $creating := merge (dict "name" "create" "args" $create) $shared }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  {{- include "ottla.metadata" . | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | default "0 * * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A second attempt resumes the first.
      backoffLimit: 2
      template:
        metadata:
          # The Services and the disruption budget must not select these pods.
          labels:
            app.kubernetes.io/name: ottla-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
        spec:
          {{- include "ottla.podSettings" . | nindent 10 }}
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          restartPolicy: Never
          {{- if $backup.keep }}
          {{- $prune := concat (list "backup" "prune") $store (list (printf "--keep=%s" $backup.keep)) }}
          # Nothing is pruned while the backups fail.
          initContainers:
            {{- toYaml (list $creating) | nindent 12 }}
          containers:
            {{- toYaml (list (merge (dict "name" "prune" "args" $prune) $shared)) | nindent 12 }}
          {{- else }}
          containers:
            {{- toYaml (list $creating) | nindent 12 }}
          {{- end }}
          volumes: {{ toJson $volumes }}
{{- end }}
