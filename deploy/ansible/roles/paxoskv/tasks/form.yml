---
- name: Create the database, and create or update the extension
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['store'] }}"
  register: paxoskv_store
  changed_when: paxoskv_store.stdout | trim | length > 0

# A server that is set up by itself has nobody to wait for.
- name: Wait until the node is available or ready to join
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['state'] }}"
  register: paxoskv_state
  changed_when: false
  when: not paxoskv_nodes

- name: Check that the node has not lost its disk
  ansible.builtin.assert:
    that: paxoskv_state.stdout | default('') | trim != 'lost' or paxoskv_replace_lost | bool
    fail_msg: >-
      node {{ paxoskv_node_id }} is already a member, with a different disk. If that disk is permanently lost, rerun with
      -e paxoskv_replace_lost=true
    quiet: true

# In physical mode only the primary can do this, so all members are asked, and the standbys do nothing.
- name: Add the node to the cluster
  ansible.builtin.command:
    argv: >-
      {{ paxoskv_do + ['add' if paxoskv_state.stdout | trim == 'new' else 'replace', paxoskv_node_id | string,
         paxoskv_address ~ ':' ~ paxoskv_port, paxoskv_voter | string] }}
  loop: "{{ paxoskv_members if paxoskv_physical | bool else paxoskv_members[:1] }}"
  delegate_to: "{{ item }}"
  when: paxoskv_state.stdout | default('serves') | trim != 'serves'
  changed_when: true
  vars:
    paxoskv_members: >-
      {{ paxoskv_found_settings.results | selectattr('stdout', 'defined') | selectattr('stdout')
         | map(attribute='item') | reject('equalto', inventory_hostname) | list or [inventory_hostname] }}

# A server that lists only itself would form a second cluster if it lost its data.  With this setting it cannot form the first
# one either, so it must wait for another member.  That member writes it, because --limit may exclude the first server.
- name: Make a server that formed the cluster alone ask to rejoin if it loses its data
  ansible.builtin.lineinfile:
    path: "{{ paxoskv_directory }}/conf.d/paxoskv.conf"
    regexp: ^paxoskv[.]join =
    insertafter: ^paxoskv[.]peers =
    line: "paxoskv.join = '{{ paxoskv_its_others }}'"
  loop: >-
    {{ paxoskv_found_settings.results | selectattr('stdout', 'defined')
       | selectattr('stdout', 'search', "paxoskv[.]peers = '[^,']+'") | rejectattr('stdout', 'search', 'paxoskv[.]join = ')
       | map(attribute='item') | reject('equalto', inventory_hostname) | list }}
  delegate_to: "{{ item }}"
  throttle: 1
  vars:
    paxoskv_its_others: >-
      {{ paxoskv_all_nodes.split(',') | reject('match', hostvars[item].paxoskv_node_id ~ '=')
         | map('regex_replace', '^[0-9]+=', '') | join(',') }}

- name: Wait until the new node has copied the primary
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['await'] }}"
  changed_when: false
  when: paxoskv_physical | bool and paxoskv_state.stdout | default('serves') | trim != 'serves'

- name: Collect the node's zone, preference and vote
  ansible.builtin.set_fact:
    paxoskv_own_options:
      id: "{{ paxoskv_node_id }}"
      zone: "{{ paxoskv_zone }}"
      preference: "{{ paxoskv_preference }}"
      voter: "{{ paxoskv_voter }}"

# A preference can move the primary, so that sets the options of all nodes at once.
- name: Set all nodes' options on the primary
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['options', paxoskv_all_options | to_json] }}"
  loop: >-
    {{ paxoskv_found_settings.results | selectattr('stdout', 'defined') | selectattr('stdout') | map(attribute='item')
       | union(ansible_play_hosts) }}
  delegate_to: "{{ item }}"
  register: paxoskv_options
  changed_when: paxoskv_options.stdout | trim | length > 0
  when: paxoskv_physical | bool and inventory_hostname == ansible_play_hosts[0]
  vars:
    paxoskv_all_options: "{{ ansible_play_hosts | map('extract', hostvars, 'paxoskv_own_options') | list }}"

- name: Set the node's zone, preference and vote
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['options', [paxoskv_own_options] | to_json] }}"
  throttle: 1
  register: paxoskv_options
  changed_when: paxoskv_options.stdout | trim | length > 0
  when: not paxoskv_physical | bool and (paxoskv_zone ~ paxoskv_preference ~ paxoskv_voter) | length > 0

- name: Set the write quorum
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['quorum', paxoskv_write_quorum | string] }}"
  throttle: 1
  register: paxoskv_quorum
  changed_when: paxoskv_quorum.stdout | trim | length > 0
  when: not paxoskv_physical | bool and paxoskv_write_quorum | string | length > 0
