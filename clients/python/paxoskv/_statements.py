"""Checks of arguments and of the caller's SQL, and the text form of values."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache

Value = str | bytes

_QUOTED = re.compile(r"""--[^\n]*|/\*.*?\*/|\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|\$(?:[a-z_]\w*)?\$.*?\$\w*\$""", re.IGNORECASE | re.DOTALL)
_WRITE = re.compile(r"\bpaxos_(?:put|insert|update|cas|delete|batch|clear|increment|txn|lease_put)\w*\s*\(")
_TABLE_WRITE = re.compile(r"\b(?:insert\s+into|delete\s+from|merge\s+into|update\s[^(]*?\bset)\b")
_ID_ARGUMENT = re.compile(r"\brequest_id\s*(?:=>|:=)\s*(?:%[st]|(?:cast\s*)?\(\s*%[st](?:\s+as\s+\w+|::\w+)?\s*\))(?:\s*::\s*[\w.]+)*\s*[,)]")
_BINARY = re.compile(r"\\x(?:[0-9a-fA-F]{2})*")


def _start_of_call(code: str, position: int) -> int:
    """Returns the position after the parenthesis that encloses the given one."""
    depth = 0
    while position > 0 and (depth := depth + (code[position - 1] == ")") - (code[position - 1] == "(")) >= 0:
        position -= 1
    return position


@lru_cache(256)
def check_write(sql: str) -> None:
    code = _QUOTED.sub(" ", sql).replace('"', "").lower().replace("%%", " ")
    argument = _ID_ARGUMENT.search(code)
    if not argument or "%" in code[argument.end():]:
        raise ValueError("the statement must pass its last parameter as request_id => %s")
    call = _start_of_call(code, argument.start())
    if _TABLE_WRITE.search(code) or any(write.end() != call for write in _WRITE.finditer(code)):
        raise ValueError("the statement has a write that its request ID does not cover; use txn() for several writes")


def check_parameters(parameters: Sequence[object]) -> None:
    if len(parameters) == 1 and type(parameters[0]) in (tuple, dict):
        raise TypeError(f"pass each parameter as an argument of its own, and not in a {type(parameters[0]).__name__}")


def checked(text: str) -> str:
    if not isinstance(text, str):
        raise TypeError(f"a key, prefix or name must be a str, not {type(text).__name__}")
    if "\0" in text:  # libpq would cut it off there.
        raise ValueError("text cannot contain NUL; pass such a value as bytes")
    return text


def as_text(value: Value) -> str:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return "\\x" + value.hex()
    if not isinstance(value, str):
        raise TypeError(f"a value must be a str or bytes, not {type(value).__name__}")
    return checked(value)


def as_bytes(value: str) -> bytes:
    """Decodes a value that was written as bytes.  Any other value gives its UTF-8."""
    return bytes.fromhex(value[2:]) if _BINARY.fullmatch(value) else value.encode()


def interval(seconds: float | None) -> str | None:
    return None if seconds is None else f"{seconds:.3f} s"
