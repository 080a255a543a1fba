# Scrapes the nodes. Create the token with `hearsay token create prometheus --mode read` on any member, and save it where
# only Prometheus can read it.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: hearsay
    metrics_path: /metrics
    # For nodes with --tls-cert:
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/rootCA.pem, server_name: shop.local }
    authorization:
      credentials_file: /etc/prometheus/hearsay-token
    # For servers that must always run, so that a clean stop raises alerts too:
    # metric_relabel_configs:
    #   - { source_labels: [__name__], regex: hearsay_.*_switched_off, action: drop }
    static_configs:
      - targets:
          - ann.lan:7717
          - bob.lan:7717
          - cem.lan:7717
