---
- name: Read the settings of existing nodes
  ansible.builtin.command: grep -hs '^paxoskv\.' {{ (paxoskv_directory ~ '/conf.d/paxoskv.conf') | quote }}
  loop: "{{ groups[paxoskv_group] | default([inventory_hostname]) }}"
  delegate_to: "{{ item }}"
  run_once: true
  ignore_unreachable: true
  register: paxoskv_found_settings
  changed_when: false
  failed_when: false

- name: Build the list of nodes
  ansible.builtin.set_fact:
    paxoskv_own_settings: >-
      {{ paxoskv_found_settings.results | selectattr('item', 'equalto', inventory_hostname) | map(attribute='stdout')
         | first | default('') }}
    paxoskv_has_cluster: "{{ paxoskv_found_settings.results | map(attribute='stdout', default='') | select | length > 0 }}"
    paxoskv_all_nodes: "{{ paxoskv_nodes or paxoskv_listed.split() | join(',') }}"
  vars:
    paxoskv_listed: >-
      {% for host in groups[paxoskv_group] | default([]) %}
      {{ hostvars[host].paxoskv_node_id }}={{ hostvars[host].paxoskv_address | default(host) }}:{{ paxoskv_port }}
      {% endfor %}

- name: Check that node IDs are unique
  ansible.builtin.assert:
    that:
      - paxoskv_ids | unique | length == paxoskv_ids | length
      - paxoskv_node_id | string in paxoskv_ids
    fail_msg: "each server needs a unique paxoskv_node_id that is in the list of nodes: {{ paxoskv_all_nodes }}"
    quiet: true
  vars:
    paxoskv_ids: "{{ paxoskv_all_nodes.split(',') | map('split', '=') | map('first') | list }}"

- name: Check that the mode is unchanged
  ansible.builtin.assert:
    that: not paxoskv_has_cluster or paxoskv_was_physical == paxoskv_physical | bool
    fail_msg: paxoskv_physical cannot be changed; it is {{ paxoskv_was_physical | lower }} in the existing cluster
    quiet: true
  vars:
    paxoskv_was_physical: >-
      {{ paxoskv_found_settings.results | map(attribute='stdout', default='') | select('search', 'paxoskv[.]physical = on')
         | list | length > 0 }}

- name: Check that the cluster can have this witness
  when: paxoskv_witness | bool
  ansible.builtin.assert:
    that:
      - paxoskv_physical | bool
      - paxoskv_witnesses | length * 2 < paxoskv_ids | length
      - paxoskv_has_cluster or paxoskv_node_id | int > paxoskv_ids | map('int') | min
    fail_msg: >-
      a witness needs paxoskv_physical, the data nodes must outnumber the witnesses, and the server with the lowest
      paxoskv_node_id must be a data node
    quiet: true
  vars:
    paxoskv_ids: "{{ paxoskv_all_nodes.split(',') | map('split', '=') | map('first') | list }}"
    paxoskv_witnesses: >-
      {{ groups[paxoskv_group] | default([inventory_hostname]) | map('extract', hostvars)
         | map(attribute='paxoskv_witness', default=false) | map('bool') | select | list }}

- name: Decide whose data a new node in physical mode keeps
  when: paxoskv_physical | bool and not paxoskv_own_settings
  block:
    # A data directory that outlived its configuration is older than this, although the instance is new.
    - name: Note the server's time
      ansible.builtin.command: date +%s
      register: paxoskv_begun
      changed_when: false

    - name: Choose what happens to the server's data
      ansible.builtin.set_fact:
        paxoskv_data: >-
          {{ 'keep' if not paxoskv_has_cluster and paxoskv_node_id | int == paxoskv_lowest_id | int
             else 'discard' if inventory_hostname in paxoskv_discarded
             else 'discard-if-new' }}
      vars:
        paxoskv_lowest_id: "{{ paxoskv_all_nodes.split(',') | map('split', '=') | map('first') | map('int') | min }}"
        paxoskv_discarded: >-
          {{ paxoskv_discard_old.split(',') | map('trim') | list if paxoskv_discard_old is string else paxoskv_discard_old }}

    - name: Check that no existing data would be replaced
      ansible.builtin.assert:
        that: >-
          paxoskv_data != 'discard-if-new'
          or [paxoskv_version | string, paxoskv_postgresql_cluster] not in paxoskv_instances
        fail_msg: >-
          {{ inventory_hostname }} already has a PostgreSQL instance, whose databases a copy of the primary would replace.
          If none of them is needed, rerun with -e paxoskv_discard_old={{ inventory_hostname }} (separate names by commas)
        quiet: true
      vars:
        paxoskv_instances: >-
          {{ paxoskv_servers.stdout_lines | default([]) | map('regex_search', '^[^ ]+ +[^ ]+') | map('split') | list }}
