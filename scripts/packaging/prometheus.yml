# Prometheus for a Subak cluster. Change the targets, and put two files beside this one:
# alerts.yml, and read.token, the file in the nodes' admin.read_token_file.
# subak init --admin-listen 0.0.0.0:7947 opens the port and writes that token.
global:
  # Shares move within a second, so a sum over nodes needs frequent scrapes.
  scrape_interval: 2s
  evaluation_interval: 2s
rule_files: [alerts.yml]
scrape_configs:
  # The alerts need this job name. They and the dashboard identify a node by the label pop.
  # Other clusters go into the same job. If two have the same cluster.name, add a label subak_cluster.
  - job_name: subak
    authorization: {credentials_file: read.token}
    static_configs:
      - {targets: ["ams.example:7947"], labels: {pop: ams}}
      - {targets: ["fra.example:7947"], labels: {pop: fra}}
      - {targets: ["sin.example:7947"], labels: {pop: sin}}
