#cloud-config
# Sets up a paxoskv cluster on three new virtual machines with Debian 12 or 13 or Ubuntu 24.04; see docs/operating/ansible.md.
# Use the same file for all three.  Fill in your own values on the lines that end with "# yours".
write_files:
  - path: /etc/paxoskv/cluster
    owner: root:root
    permissions: "0600"
    content: |
      repository='https://example.org/paxoskv.git'                              # yours
      # The machines' private addresses
      nodes='1=10.0.0.11:7432,2=10.0.0.12:7432,3=10.0.0.13:7432'                # yours
      # The networks that may connect to PostgreSQL
      clients='10.0.0.0/24'                                                     # yours
      # The nodes' shared secret; generate it with: openssl rand -hex 32
      secret=''                                                                 # yours
package_update: true
packages: [git, make, ansible-core, ufw]
runcmd:
  - [sh, -c, ". /etc/paxoskv/cluster && git clone \"$repository\" /opt/paxoskv"]
  - [/opt/paxoskv/deploy/cloud/setup, /etc/paxoskv/cluster]
