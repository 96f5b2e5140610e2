---
- name: Look for an existing archiver
  ansible.builtin.stat:
    path: "{{ paxoskv_archive_unit }}"
  register: paxoskv_found_unit

- name: Remove an archiver that is no longer wanted on this server
  when: paxoskv_found_unit.stat.exists and inventory_hostname != paxoskv_archive_host
  block:
    - name: Stop the archiver
      ansible.builtin.systemd:
        name: paxoskv-archive
        state: stopped
        enabled: false

    - name: Remove the archiver's unit
      ansible.builtin.file:
        path: "{{ paxoskv_archive_unit }}"
        state: absent

- name: Run the archiver
  when: inventory_hostname == paxoskv_archive_host
  block:
    - name: Look up PostgreSQL's port
      ansible.builtin.command:
        argv: [pg_lsclusters, -h, "{{ paxoskv_version }}", "{{ paxoskv_postgresql_cluster }}"]
      register: paxoskv_instance
      changed_when: false

    - name: Create the archive directory
      ansible.builtin.file:
        path: "{{ paxoskv_archive_directory }}"
        state: directory
        owner: postgres
        group: postgres
        mode: "0700"

    - name: Write the archiver's unit
      ansible.builtin.template:
        src: paxoskv-archive.service.j2
        dest: "{{ paxoskv_archive_unit }}"
        owner: root
        group: root
        mode: "0644"
      register: paxoskv_written_unit

    - name: Start the archiver, or restart it after a change
      ansible.builtin.systemd:
        name: paxoskv-archive
        daemon_reload: true
        enabled: true
        state: "{{ 'restarted' if paxoskv_written_unit.changed or paxoskv_installed.changed else 'started' }}"
