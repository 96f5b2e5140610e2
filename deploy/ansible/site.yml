---
# ansible-playbook -i INVENTORY deploy/ansible/site.yml
- name: Set up a paxoskv cluster
  hosts: paxoskv
  become: true
  gather_subset: [min]
  # Stop on all hosts if one fails, because the others may be needed for a majority.
  any_errors_fatal: true
  roles:
    - paxoskv
