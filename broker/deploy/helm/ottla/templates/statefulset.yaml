{{- $name := include "ottla.fullname" . }}
{{- $isSecure := include "ottla.isSecure" . }}
{{- $zoneLabel := (.Values.racks).nodeLabel | default "topology.kubernetes.io/zone" }}
{{- $sets := list (dict
  "name" $name "isBroker" true "labels" (include "ottla.selectorLabels" .) "replicas" .Values.replicas
  "disks" (.Values.persistence.disks | default 1 | int) "size" .Values.persistence.size "resources" .Values.resources
) }}
{{- if (.Values.dedicatedControllers).enabled }}
{{- $own := .Values.dedicatedControllers }}
{{- $sets = append $sets (dict
  "name" (include "ottla.controllerName" .) "labels" (include "ottla.controllerLabels" .) "replicas" .Values.controllers
  "disks" 1 "size" ($own.size | default "5Gi") "resources" ($own.resources | default .Values.resources)
) }}
{{- end }}
{{- range $set := $sets }}
{{- with $ }}
{{- $selector := dict "matchLabels" (fromYaml $set.labels) }}
{{- $hasRack := and $set.isBroker (.Values.racks).enabled }}
{{- $claims := dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $set.name) }}
{{- if and $claims (ne (len $claims) $set.disks) }}
{{- fail (printf "persistence.disks must remain %d: Kubernetes cannot change the volumes of a StatefulSet. Add brokers, or expand the claims" (len $claims)) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  {{- include "ottla.metadata" . | nindent 2 }}
spec:
  replicas: {{ $set.replicas }}
  serviceName: {{ $name }}-headless
  # No pod is ready without the quorum, so all must start together. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels:
        {{- merge (fromYaml $set.labels) (include "ottla.nodeLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "ottla.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ include "ottla.gracePeriod" . }}
      {{- with include "ottla.serviceAccountName" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      {{- else if (.Values.racks).enabled }}
      # Not required, because an existing volume ties its pod to a zone.
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: {{ $zoneLabel }}, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $selector }}}
      {{- end }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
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
      {{- if $hasRack }}
      initContainers:
        - name: rack
          {{- include "ottla.containerSettings" . | nindent 10 }}
          command: [bash, -c, {{ .Files.Get "scripts/read-rack.sh" | toJson }}, read-rack, $(NODE_NAME), {{ $zoneLabel }}]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          resources: {{ toJson ($set.resources | default dict) }}
          volumeMounts:
            - {name: api, mountPath: /run/api, readOnly: true}
            - {name: rack, mountPath: /run/rack}
      {{- end }}
      containers:
        - name: ottla
          {{- include "ottla.containerSettings" . | nindent 10 }}
          {{- if $hasRack }}
          command: [bash, -c, 'rack=$(</run/rack/rack) && OTTLA_BROKER_RACK=$rack exec ottla "$@"', ottla]
          {{- end }}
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
            {{- if (.Values.external).enabled }}
            - {name: OTTLA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CLIENTS:SASL_SSL,EXTERNAL:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL"}
            {{- end }}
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
            {{- if and $set.isBroker (.Values.external).enabled }}
            - {name: external, containerPort: 9095}
            {{- end }}
            {{- if and $set.isBroker (.Values.registry).enabled }}
            - {name: registry, containerPort: 8081}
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
          resources: {{ toJson ($set.resources | default dict) }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ottla}
            {{- range untilStep 1 $set.disks 1 }}
            - {name: data-{{ . }}, mountPath: /var/lib/ottla-{{ . }}}
            {{- end }}
            - {name: config, mountPath: /etc/ottla, readOnly: true}
            {{- if $hasRack }}
            - {name: rack, mountPath: /run/rack, readOnly: true}
            {{- end }}
            {{- include "ottla.sharedMounts" . | indent 12 }}
      volumes:
        - name: config
          configMap:
            name: {{ include "ottla.configName" . }}
        {{- if $hasRack }}
        - {name: rack, emptyDir: {}}
        - name: api
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- include "ottla.sharedVolumes" . | indent 8 }}
  volumeClaimTemplates:
    {{- range until $set.disks }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data{{ if . }}-{{ . }}{{ end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $set.size }}
    {{- end }}
{{- end }}
{{- end }}
