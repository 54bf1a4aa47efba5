# Prometheus of docker/compose.yaml (--profile observe).
# For your own cluster, start from scripts/packaging/prometheus.yml.
global:
  # Shares move within a second, so a sum over nodes needs frequent scrapes.
  scrape_interval: 2s
  evaluation_interval: 2s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: subak
    authorization: {credentials: "bMfn6ocR+QdJbQlsfvbtqFRXVSbBCUs5wGhAV9DRic4="} # from docker/read.token
    static_configs:
      - {targets: ["ams:7947"], labels: {pop: ams}}
      - {targets: ["fra:7947"], labels: {pop: fra}}
      - {targets: ["iad:7947"], labels: {pop: iad}}
      - {targets: ["gru:7947"], labels: {pop: gru}}
      - {targets: ["sin:7947"], labels: {pop: sin}}
  # Metrics of the demo's origin server and load generator.
  - job_name: origin
    static_configs: [{targets: ["origin:8081"]}]
  - job_name: load
    honor_labels: true
    static_configs: [{targets: ["load:8081"]}]
