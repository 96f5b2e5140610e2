---
galaxy_info:
  role_name: paxoskv
  author: the paxoskv developers
  description: A highly available PostgreSQL cluster for keys, locks and replicated tables
  license: PostgreSQL
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all]
    - name: Ubuntu
      versions: [all]
dependencies: []
