---
- name: Read the existing secret
  ansible.builtin.slurp:
    src: "{{ paxoskv_secret_file }}"
  loop: "{{ groups[paxoskv_group] | default([inventory_hostname]) }}"
  delegate_to: "{{ item }}"
  run_once: true
  ignore_unreachable: true
  register: paxoskv_found_secrets
  failed_when: false
  no_log: true

- name: Choose or generate the secret
  ansible.builtin.set_fact:
    paxoskv_present_secret: "{{ paxoskv_present }}"
    paxoskv_wanted_secret: >-
      {{ paxoskv_secret or paxoskv_present
         or lookup('ansible.builtin.password', '/dev/null', length=64, chars=['ascii_letters', 'digits']) }}
  vars:
    paxoskv_present: >-
      {{ paxoskv_found_secrets.results | selectattr('content', 'defined') | map(attribute='content') | map('b64decode')
         | map('trim') | first | default('') }}
  run_once: true
  no_log: true

# Nodes without a secret in common refuse each other.
- name: Check that the secret is compatible with the existing one
  ansible.builtin.assert:
    that: >-
      not paxoskv_present_secret
      or paxoskv_present_secret.splitlines() | intersect(paxoskv_wanted_secret.splitlines()) | length > 0
    fail_msg: >-
      paxoskv_secret has no line in common with the nodes' current secret. To rotate it, run first with the new secret above
      the old one ("NEW\nOLD"), and then with only the new one.
    quiet: true
  run_once: true

- name: Write the secret file
  ansible.builtin.copy:
    dest: "{{ paxoskv_secret_file }}"
    content: "{{ paxoskv_wanted_secret | trim }}\n"
    owner: postgres
    group: postgres
    mode: "0600"
  no_log: true
