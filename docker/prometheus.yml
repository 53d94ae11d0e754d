# Reads the metrics of all parts that docker-compose.yml starts.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [prometheus-rules.yml]
scrape_configs:
  - job_name: last-ticket
    honor_labels: true # each part names itself in the label `instance`, which Prometheus would rename
    static_configs:
      - targets:
          - boxoffice:8080
          - checkout-1:8101
          - checkout-2:8101
          - inventory-1:8201
          - inventory-2:8201
          - billing-1:8301
          - billing-2:8301
          - gateway:8401
          - lock-1:8501
          - lock-2:8501
          - lock-3:8501
