---
galaxy_info:
  role_name: paxoskv
  author: the paxoskv developers
  description: A highly available PostgreSQL cluster, for keys and locks or for a whole server
  license: PostgreSQL
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [all]
    - name: Ubuntu
      versions: [all]
dependencies: []
