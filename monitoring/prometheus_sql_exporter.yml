# Like prometheus.yml, but for sql_exporter, whose metrics are renamed to match postgres_exporter's.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - paxoskv.rules.yml

scrape_configs:
  - job_name: paxoskv
    static_configs:
      - targets: ['db1:9237', 'db2:9237', 'db3:9237']
    metric_relabel_configs:
      - source_labels: [__name__, col]
        regex: sql_(paxoskv_.+);(.+)
        target_label: __name__
        replacement: ${1}_${2}
      - regex: col|driver|host|database|user|sql_job
        action: labeldrop
