---
paxoskv:
  hosts:
    db1:
      paxoskv_node_id: 1
    db2:
      paxoskv_node_id: 2
    db3:
      paxoskv_node_id: 3
  vars:
    paxoskv_cluster_name: flags
    # The output directory of `make deb`
    paxoskv_packages: "{{ playbook_dir }}/../../build/deb"
    paxoskv_clients:
      - 10.0.0.0/24
