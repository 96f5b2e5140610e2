---
- name: Make database and extension
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['store'] }}"
  register: paxoskv_store
  changed_when: paxoskv_store.stdout | trim | length > 0

# A server that is set up by itself has nobody to wait for.
- name: Wait until it serves, or says what is missing
  ansible.builtin.command:
    argv: "{{ paxoskv_do + ['state'] }}"
  register: paxoskv_state
  changed_when: false
  when: not paxoskv_nodes

- name: See that no disk was lost
  ansible.builtin.assert:
    that: paxoskv_state.stdout | default('') | trim != 'lost' or paxoskv_replace_lost | bool
    fail_msg: >-
      the cluster knows node {{ paxoskv_node_id }} with another disk. If that is lost for good, run this with
      -e paxoskv_replace_lost=true
    quiet: true

- name: Make it a member
  ansible.builtin.command:
    argv: >-
      {{ paxoskv_do + ['add' if paxoskv_state.stdout | trim == 'new' else 'replace', paxoskv_node_id | string,
         paxoskv_address ~ ':' ~ paxoskv_port] }}
  # Ansible wants this name also where it skips the task, as in a new cluster, which has no members yet.
  delegate_to: "{{ paxoskv_members | first | default(inventory_hostname) }}"
  when: paxoskv_state.stdout | default('serves') | trim != 'serves'
  changed_when: true
  vars:
    paxoskv_members: >-
      {{ paxoskv_found_settings.results | selectattr('stdout', 'defined') | selectattr('stdout')
         | map(attribute='item') | reject('equalto', inventory_hostname) | list }}
