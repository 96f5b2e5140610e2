#cloud-config
# Three new virtual machines with Debian 12 or 13, or Ubuntu 24.04, become a paxoskv cluster: docs/operating/ansible.md.  The same file
# for all three.  Put your own values into the lines that end with "# yours".
write_files:
  - path: /etc/paxoskv/cluster
    owner: root:root
    permissions: "0600"
    content: |
      repository='https://example.org/paxoskv.git'                              # yours
      # the machines' private addresses
      nodes='1=10.0.0.11:7432,2=10.0.0.12:7432,3=10.0.0.13:7432'                # yours
      # who may connect to PostgreSQL
      clients='10.0.0.0/24'                                                     # yours
      # openssl rand -hex 32
      secret=''                                                                 # yours
package_update: true
packages: [git, make, ansible-core, ufw]
runcmd:
  - [sh, -c, ". /etc/paxoskv/cluster && git clone \"$repository\" /opt/paxoskv"]
  - [/opt/paxoskv/deploy/cloud/setup, /etc/paxoskv/cluster]
