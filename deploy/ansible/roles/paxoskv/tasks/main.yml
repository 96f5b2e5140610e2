---
# Otherwise a misspelled name would silently turn archiving off.
- name: Check that the archiver's server is in the cluster
  ansible.builtin.assert:
    that: paxoskv_archive_host in groups[paxoskv_group] | default([inventory_hostname])
    fail_msg: paxoskv_archive_host is "{{ paxoskv_archive_host }}", which is not in group {{ paxoskv_group }}
    quiet: true
  when: paxoskv_archive_host | length > 0

- name: Check that physical mode supports the options
  ansible.builtin.assert:
    that:
      - "'physical' not in paxoskv_settings"
      - not (paxoskv_physical | bool and paxoskv_archive_host)
      - not paxoskv_physical | bool or paxoskv_write_quorum | string | lower in ['', 'majority']
    fail_msg: >-
      physical mode is set by paxoskv_physical, and supports neither paxoskv_write_quorum nor paxoskv_archive_host;
      back it up with pgBackRest, as in docs/operating/physical-backups.md
    quiet: true

- name: Install PostgreSQL and paxoskv
  ansible.builtin.import_tasks: install.yml

- name: Distribute the shared secret
  ansible.builtin.import_tasks: secret.yml

- name: Configure the servers
  ansible.builtin.import_tasks: configure.yml

# Before the first restart, which would wait for them.
- name: Start the servers that are down
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['start'] }}"
  register: paxoskv_start
  changed_when: paxoskv_start.stdout | trim | length > 0

# One after the other, and each only while the others are a majority without it.
- name: Restart the servers one at a time, if necessary
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['restart', paxoskv_drain_seconds | string] }}"
  throttle: 1
  register: paxoskv_restart
  changed_when: paxoskv_restart.stdout | trim | length > 0

- name: Form the cluster
  ansible.builtin.import_tasks: form.yml

- name: Set up archiving
  ansible.builtin.import_tasks: archive.yml
