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

- name: Add the node to the cluster
  ansible.builtin.command:
    argv: >-
      {{ paxoskv_do + ['add' if paxoskv_state.stdout | trim == 'new' else 'replace', paxoskv_node_id | string,
         paxoskv_address ~ ':' ~ paxoskv_port, paxoskv_voter | string] }}
  # Ansible wants this name also where it skips the task, as in a new cluster, which has no members yet.
  delegate_to: "{{ paxoskv_members | first | default(inventory_hostname) }}"
  when: paxoskv_state.stdout | default('serves') | trim != 'serves'
  changed_when: true
  vars:
    paxoskv_members: >-
      {{ paxoskv_found_settings.results | selectattr('stdout', 'defined') | selectattr('stdout')
         | map(attribute='item') | reject('equalto', inventory_hostname) | list }}

- name: Set the node's zone, preference and vote
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['options', paxoskv_zone | string, paxoskv_preference | string, paxoskv_voter | string] }}"
  throttle: 1
  register: paxoskv_options
  changed_when: paxoskv_options.stdout | trim | length > 0
  when: (paxoskv_zone ~ paxoskv_preference ~ paxoskv_voter) | length > 0

- name: Set the write quorum
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['quorum', paxoskv_write_quorum | string] }}"
  throttle: 1
  register: paxoskv_quorum
  changed_when: paxoskv_quorum.stdout | trim | length > 0
  when: paxoskv_write_quorum | string | length > 0
