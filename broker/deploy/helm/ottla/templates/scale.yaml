# The number of brokers' pods, for the check before scaling down. A rollback runs the hook as it was
# rendered for the earlier revision, so the hook reads the current number when its pod starts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.fullname" . }}-scale
  {{- include "ottla.metadata" . | nindent 2 }}
data:
  INSTALLED_REPLICAS: "{{ int .Values.replicas }}"
