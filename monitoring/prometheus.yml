# An example: one cluster of three, with postgres_exporter on each machine.  docs/operating/monitoring.md goes through it.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - paxoskv.rules.yml

scrape_configs:
  - job_name: paxoskv
    static_configs:
      - targets: ['db1:9187', 'db2:9187', 'db3:9187']
