---
paxoskv_directory: /etc/postgresql/{{ paxoskv_version }}/{{ paxoskv_postgresql_cluster }}
# The packages that are brought from the machine that runs Ansible
paxoskv_files: "{{ [paxoskv_package, paxoskv_client_package] | select | list if paxoskv_packages else [] }}"
paxoskv_archive_unit: /etc/systemd/system/paxoskv-archive.service
# The program that does the rest on the server, and the words that it begins with
paxoskv_program: /usr/local/lib/paxoskv/node
paxoskv_do:
  - "{{ paxoskv_program }}"
  - "{{ paxoskv_version }}"
  - "{{ paxoskv_postgresql_cluster }}"
  - "{{ paxoskv_database }}"
  - "{{ paxoskv_patience }}"
