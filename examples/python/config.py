"""config.py KEY FILE NODE...: keeps a file equal to a key's value.  The file is replaced atomically."""

import os
import sys

import paxoskv

key, file, *nodes = sys.argv[1:]
for keys in paxoskv.Client(nodes).cache(key).snapshots():
    if key in keys:
        with open(file + ".new", "w", encoding="utf-8") as new:
            new.write(keys[key])
        os.replace(file + ".new", file)
    elif os.path.exists(file):
        os.remove(file)
    # Tell your service to reload here.
