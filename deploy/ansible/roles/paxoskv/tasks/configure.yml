---
# Who formed the cluster keeps that list.  A server that comes later, or anew, joins.
- name: Decide whether to form or join a cluster
  ansible.builtin.set_fact:
    paxoskv_first_nodes: >-
      {{ (paxoskv_own_settings | regex_search("paxoskv\.peers = '([^']*)'", '\1') or ['']) | first
         if paxoskv_own_settings or paxoskv_has_cluster else paxoskv_all_nodes }}
    paxoskv_others: >-
      {{ (paxoskv_own_settings | regex_search("paxoskv\.join = '([^']*)'", '\1') or ['']) | first
         or paxoskv_all_nodes.split(',') | reject('match', paxoskv_node_id ~ '=') | map('regex_replace', '^[0-9]+=', '')
         | join(',') }}

# With other ones the first node that restarts would be refused by the others, and stay out.
- name: Check that the node ID and cluster name are unchanged
  ansible.builtin.assert:
    that: not paxoskv_own_settings or paxoskv_is == paxoskv_would_be
    fail_msg: >-
      paxoskv_node_id and paxoskv_cluster_name cannot be changed; the current values in
      {{ paxoskv_directory }}/conf.d/paxoskv.conf are: {{ paxoskv_is | join(', ') }}
    quiet: true
  vars:
    paxoskv_libraries: ""
    paxoskv_identity: paxoskv[.](node_id|cluster_name) =
    paxoskv_is: "{{ paxoskv_own_settings.splitlines() | select('match', paxoskv_identity) | list }}"
    paxoskv_would_be: >-
      {{ lookup('ansible.builtin.template', 'paxoskv.conf.j2').splitlines() | select('match', paxoskv_identity) | list }}

# A cluster of one forms at its first write, and answers no new server before that.  If another server is configured or cannot
# be asked, this one may instead have lost its data.  The later tasks deal with a server that is down.
- name: Form a cluster of one that is about to grow
  ansible.builtin.command:
    argv:
      [runuser, -u, postgres, --, psql, --cluster, "{{ paxoskv_version }}/{{ paxoskv_postgresql_cluster }}", -XqAtw]
    stdin: |
      SELECT extnamespace::regnamespace AS schema FROM pg_extension WHERE extname = 'paxoskv' \gset
      SELECT :schema.paxos_delete('none'::text, 'paxosctl_joins'::text) FROM :schema.paxos_status() WHERE role = 'unformed'
    chdir: /
  environment:
    PGDATABASE: "{{ paxoskv_database }}"
    # As in files/node, the session must run no code of the database's owner.
    PGOPTIONS: -c search_path=pg_catalog,pg_temp -c role=none
  loop: "{{ paxoskv_configured | map(attribute='item') | list }}"
  delegate_to: "{{ item }}"
  run_once: true
  register: paxoskv_formed
  changed_when: paxoskv_formed.stdout | default('') | length > 0
  failed_when: false
  when:
    - paxoskv_found_settings.results | length > 1
    - paxoskv_found_settings.results | rejectattr('stdout', 'defined') | list | length == 0
    - paxoskv_configured | length == 1
    - paxoskv_configured[0].stdout is search("paxoskv[.]peers = '[^,']+'")
  vars:
    paxoskv_configured: "{{ paxoskv_found_settings.results | selectattr('stdout', 'defined') | selectattr('stdout') | list }}"

- name: Read the existing shared_preload_libraries
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['libraries'] }}"
  register: paxoskv_preloaded
  changed_when: false

- name: Read the existing max_worker_processes
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['workers'] }}"
  register: paxoskv_workers
  changed_when: false

- name: Prepare a new node for physical mode
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['prepare', paxoskv_data, paxoskv_begun.stdout] }}"
  when: paxoskv_physical | bool and not paxoskv_own_settings
  changed_when: true

- name: Write paxoskv.conf
  ansible.builtin.template:
    src: paxoskv.conf.j2
    dest: "{{ paxoskv_directory }}/conf.d/paxoskv.conf"
    owner: postgres
    group: postgres
    mode: "0644"
  vars:
    paxoskv_libraries: >-
      {{ (paxoskv_preloaded.stdout | split(',') | map('trim')
          | select | reject('equalto', 'paxoskv') | list + ['paxoskv']) | join(', ') }}

- name: Allow client connections in pg_hba.conf
  ansible.builtin.blockinfile:
    path: "{{ paxoskv_directory }}/pg_hba.conf"
    marker: "# {mark} paxoskv's clients"
    block: |
      {% for network in paxoskv_clients %}
      hostssl all all {{ network }} scram-sha-256
      {% endfor %}
    state: "{{ 'present' if paxoskv_clients else 'absent' }}"

# This role grants nothing.  The nodes authenticate each other with their secret, as they do on paxoskv_port.
- name: Allow relayed sessions in pg_hba.conf
  ansible.builtin.blockinfile:
    path: "{{ paxoskv_directory }}/pg_hba.conf"
    marker: "# {mark} paxoskv's relay"
    block: host all paxoskv_relay_carries_the_sessions_of_other_roles_between_nodes all scram-sha-256
    insertbefore: BOF
    state: "{{ 'present' if paxoskv_relay_roles or paxoskv_physical | bool else 'absent' }}"
