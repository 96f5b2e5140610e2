#!/usr/bin/python3 -B
"""Prints what cloud-init does with a file of user data, as a script for the shell.  cloud-init itself would look for a cloud.

first_boot.py FILE packages          the names of the packages, which an image can have already
first_boot.py FILE NAME=VALUE...     files and commands, with these values in the lines that end with "# yours"
"""

import re
import shlex
import sys
from typing import Any

import yaml  # type: ignore

PLAYED = {"write_files", "package_update", "packages", "runcmd"}


def script(data: dict[str, Any], values: dict[str, str]) -> list[str]:
    lines = ["set -e"]
    for file in data["write_files"]:
        content = re.sub(r"^(\w+)=.*# yours$", lambda line: f"{line[1]}={shlex.quote(values[line[1]])}", file["content"], flags=re.M)
        install = ["install", "-D", "-m", file["permissions"], "/dev/stdin", file["path"]]
        lines += [f"printf %s {shlex.quote(content)} | {shlex.join(install)}", shlex.join(["chown", file["owner"], file["path"]])]
    return lines + [shlex.join(command) for command in data["runcmd"]]


def main() -> None:
    with open(sys.argv[1]) as file:
        data = yaml.safe_load(file)
    if set(data) - PLAYED:
        sys.exit(f"first_boot.py can't play {', '.join(set(data) - PLAYED)}")
    if sys.argv[2:] == ["packages"]:
        print(*data["packages"])
    else:
        print(*script(data, dict(argument.split("=", 1) for argument in sys.argv[2:])), sep="\n")


if __name__ == "__main__":
    main()
