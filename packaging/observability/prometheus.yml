# SPDX-License-Identifier: Apache-2.0
# For a Prometheus on the machine of the daemons, with AVOCADO_METRICS=9470. Keep the targets that
# you run. The name of a job begins with "avocado"; give each cluster its own.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [rules.yml]
scrape_configs:
  - job_name: avocado
    static_configs:
      - targets:
          - 127.0.0.1:9470  # CAS
          - 127.0.0.1:9471  # LAS
          # - 127.0.0.1:9472  # gateway
          - 127.0.0.1:9473  # node
          - 127.0.0.1:9474  # the other nodes of `avocado up`
          - 127.0.0.1:9475
  # For a confidential cluster, `avocado exporter` takes the place of all those targets.
  # - job_name: avocado-confidential
  #   static_configs: [{targets: ["127.0.0.1:9469"]}]
