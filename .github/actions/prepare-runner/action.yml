name: Prepare the runner
description: Makes a hosted Ubuntu runner look like a plain Ubuntu installation to the project's scripts.

runs:
  using: composite
  steps:
    # debootstrap needs the address of one mirror, and the runner's apt sources name a file that lists several.
    - name: Use a single apt mirror
      shell: bash
      run: |
        if [ -f /etc/apt/apt-mirrors.txt ]; then
          mirror=$(awk 'NF && !/^#/ { print $1; exit }' /etc/apt/apt-mirrors.txt)
          sudo sed -i "s|mirror+file:/etc/apt/apt-mirrors.txt|$mirror|" /etc/apt/sources.list.d/ubuntu.sources
        fi
        sudo apt-get -q update

    # The runner's PostgreSQL and libpq are not Ubuntu's, so Ubuntu's development files would not match them.
    - name: Remove the preinstalled PostgreSQL
      shell: bash
      run: sudo DEBIAN_FRONTEND=noninteractive apt-get -q -y purge '^postgresql' libpq5 libpq-dev
