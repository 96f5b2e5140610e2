"""cache.py NODE...: keeps a copy of the keys under flags/, and prints it after each change."""

import sys

import paxoskv

for flags in paxoskv.Client(sys.argv[1:]).cache("flags/").snapshots():
    print(flags, flush=True)
