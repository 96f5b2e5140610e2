# Example for a three-node cluster with postgres_exporter on each machine.  See docs/operating/monitoring.md.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - paxoskv.rules.yml

scrape_configs:
  - job_name: paxoskv
    static_configs:
      - targets: ['db1:9187', 'db2:9187', 'db3:9187']
