# Scrapes three nodes and evaluates Ottla's alert rules. Replace the targets with the
# `ottla.admin.listener` addresses of your nodes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The rules select `job="ottla"`, and group by `cluster`: give each cluster's targets its own name.
  # If clients must log in, so must Prometheus for the series of topics and groups: add `basic_auth`.
  # The alerts work without it.
  - job_name: ottla
    static_configs:
      - targets: ["127.0.0.1:9644", "127.0.0.1:9645", "127.0.0.1:9646"]
        labels:
          cluster: ottla
