{{- $name := include "ottla.fullname" . }}
{{- $isSecure := include "ottla.isSecure" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No pod is ready without the quorum, so all must start together. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "ottla.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.selectorLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- /* The checksum omits the keys of single pods, so that adding a broker restarts no other. */}}
        {{- $checksum := dict "checksum/config" (include "ottla.sharedConfig" . | sha256sum) }}
        {{- merge $checksum (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ include "ottla.gracePeriod" . }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" "affinity" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      {{- $selector := dict "matchLabels" (include "ottla.selectorLabels" . | fromYaml) }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: ottla
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [start, --config, "/etc/ottla/$(POD_NAME).properties"]
          envFrom:
            - configMapRef:
                name: {{ $name }}-quorum
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- if $isSecure }}
            - {name: OTTLA_BOOTSTRAP, value: "$(POD_NAME).{{ include "ottla.domain" . }}:9094"}
            - {name: OTTLA_COMMAND_CONFIG, value: /etc/ottla/client.properties}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            {{- if $isSecure }}
            - {name: internal, containerPort: 9094}
            {{- end }}
            - {name: admin, containerPort: 9644}
          # Only readiness depends on the other pods: a restart does not help a node that waits for
          # the quorum or recovers its logs.
          startupProbe:
            httpGet: {path: /healthz, port: admin{{ if $isSecure }}, scheme: HTTPS{{ end }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: admin{{ if $isSecure }}, scheme: HTTPS{{ end }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin{{ if $isSecure }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command: [/usr/local/bin/ottla, probe, can-stop, {{ if $isSecure }}--command-config, /etc/ottla/probe.properties, {{ end }}--wait, --timeout, {{ .Values.safeStopTimeoutSeconds }}s]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with .Values.securityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ottla}
            - {name: config, mountPath: /etc/ottla, readOnly: true}
            {{- if $isSecure }}
            - {name: tls, mountPath: /etc/ottla-tls, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}-config
        {{- if $isSecure }}
        - name: tls
          secret:
            secretName: {{ include "ottla.tlsSecret" . | quote }}
            # 0440: the files belong to root and to fsGroup.
            defaultMode: 288
            items:
              - {key: {{ .Values.security.keyStoreKey | quote }}, path: node.pem}
              - {key: {{ .Values.security.trustStoreKey | quote }}, path: ca.crt}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
