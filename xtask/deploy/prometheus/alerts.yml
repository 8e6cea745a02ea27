groups:
  - name: ottla-availability
    rules:
      - alert: OttlaNodeDown
        expr: up{job="ottla"} == 0
        for: 45s
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} does not respond"
