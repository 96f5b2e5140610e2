---
- name: List existing PostgreSQL instances
  ansible.builtin.command: pg_lsclusters -h
  register: paxoskv_servers
  changed_when: false
  failed_when: false

- name: Update the apt cache
  ansible.builtin.apt:
    update_cache: true
    cache_valid_time: 3600
  changed_when: false

- name: Look up the distribution's default PostgreSQL version
  ansible.builtin.command: apt-cache depends postgresql
  register: paxoskv_release
  changed_when: false

- name: Choose the PostgreSQL version
  ansible.builtin.set_fact:
    paxoskv_version: >-
      {{ paxoskv_postgresql_version | string
         or (paxoskv_servers.stdout_lines | default([]) | map('split')
             | selectattr(1, 'equalto', paxoskv_postgresql_cluster) | map('first') | list | last | default(''))
         or (paxoskv_release.stdout | regex_search('Depends: postgresql-([0-9]+)', '\1') | first) }}

- name: Check that the PostgreSQL version is supported
  ansible.builtin.assert:
    that: paxoskv_version is version('15', '>=')
    fail_msg: paxoskv requires PostgreSQL 15 or later, not {{ paxoskv_version }}
    quiet: true

- name: Examine the existing cluster before changing anything
  ansible.builtin.import_tasks: survey.yml

- name: Create needrestart's configuration directory, in case it is installed later
  ansible.builtin.file:
    path: /etc/needrestart/conf.d
    state: directory
    owner: root
    group: root
    mode: "0755"

# Otherwise an installation could restart the servers of all nodes at once.
- name: Keep needrestart from restarting PostgreSQL
  ansible.builtin.copy:
    dest: /etc/needrestart/conf.d/paxoskv.conf
    content: |
      # Nodes of a cluster are restarted one by one.
      $nrconf{override_rc}{qr(^postgresql)} = 0;
    owner: root
    group: root
    mode: "0644"

- name: Find the packages
  ansible.builtin.set_fact:
    paxoskv_package: >-
      {{ query('ansible.builtin.fileglob', paxoskv_packages ~ '/postgresql-' ~ paxoskv_version ~ '-paxoskv_*.deb')
         | sort | last | default('') }}
    paxoskv_client_package: >-
      {{ query('ansible.builtin.fileglob', paxoskv_packages ~ '/paxoskv-client_*.deb') | sort | last | default('') }}
  when: paxoskv_packages | length > 0

- name: Check that the extension package exists
  ansible.builtin.assert:
    that: paxoskv_package | length > 0
    fail_msg: "{{ paxoskv_packages }} has no paxoskv package for PostgreSQL {{ paxoskv_version }}; build one with make deb"
    quiet: true
  when: paxoskv_packages | length > 0

- name: Copy the packages to the server
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /var/cache/paxoskv/
    owner: root
    group: root
    mode: "0644"
    directory_mode: "0755"
  loop: "{{ paxoskv_files }}"

# 101: no server is started, stopped or restarted by this; that is done later, one by one.
- name: Install PostgreSQL
  ansible.builtin.apt:
    name: postgresql-{{ paxoskv_version }}
    state: "{{ 'latest' if paxoskv_upgrade | bool else 'present' }}"
    policy_rc_d: 101
  environment:
    NEEDRESTART_SUSPEND: "1"

# Installing makes one, but not where the programs were there before: `make deb` leaves a machine so.
- name: Create a PostgreSQL instance if none exists
  ansible.builtin.command:
    argv: [pg_createcluster, --locale, C.UTF-8, "{{ paxoskv_version }}", "{{ paxoskv_postgresql_cluster }}"]
    creates: "{{ paxoskv_directory }}/postgresql.conf"
  when: paxoskv_servers.stdout_lines | default([]) | select('match', paxoskv_version ~ ' ') | list | length == 0

- name: Install paxoskv
  ansible.builtin.apt:
    deb: "{{ paxoskv_files | map('basename') | map('regex_replace', '^', '/var/cache/paxoskv/') | join(',') or omit }}"
    name: "{{ omit if paxoskv_packages else 'postgresql-' ~ paxoskv_version ~ '-paxoskv' }}"
    state: "{{ 'latest' if paxoskv_upgrade | bool and not paxoskv_packages else 'present' }}"
    policy_rc_d: 101
  environment:
    NEEDRESTART_SUSPEND: "1"
  register: paxoskv_installed

- name: Install the role's helper script
  ansible.builtin.copy:
    src: node
    dest: "{{ paxoskv_program | dirname }}/"
    owner: root
    group: root
    mode: "0755"
    directory_mode: "0755"
