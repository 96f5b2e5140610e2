"""One connection, driven through libpq's asynchronous interface, so that every wait has a deadline."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from time import monotonic
from typing import Any, TypeAlias

import psycopg
from psycopg import pq
from psycopg.adapt import PyFormat, Transformer
from psycopg.errors import error_from_result

from ._runtime import Runtime

Result: TypeAlias = pq.abc.PGresult
Row = list[Any]

# With the first setting, the server ends a statement whose connection was closed.  A cancel request would need a node that answers.
_SETUP = """SELECT set_config('client_connection_check_interval', '100', false), set_config('client_encoding', 'UTF8', false),
    (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'paxoskv'), current_setting('transaction_isolation')"""
_TEXT_OID = 25


class Silence(psycopg.OperationalError):
    def __init__(self) -> None:
        super().__init__("the node has not answered in time")


def _decode(value: bytes | None) -> str | None:
    return None if value is None else str(value, "utf-8")


def row_of(result: Result, index: int = 0) -> Row:
    return [_decode(result.get_value(index, column)) for column in range(result.nfields)]


class Connection:
    def __init__(self, driver: Any, node: int, runtime: Runtime) -> None:
        self.node = node
        self.deadline = 0.0
        self.is_read_committed = True
        self._driver, self._runtime, self._pid, self._schema = driver, runtime, os.getpid(), "public."
        self._libpq: pq.abc.PGconn = driver.pgconn
        # libpq closes its descriptor whenever it sees fit, so waits and other threads need their own.
        self._socket = socket.socket(fileno=socket.dup(self._libpq.socket))

    @property
    def is_idle(self) -> bool:
        return self._libpq.transaction_status == pq.TransactionStatus.IDLE

    async def set_up(self) -> None:
        if not self.is_idle:
            raise psycopg.ProgrammingError("the connect function has left a transaction open")
        _, _, schema, isolation = row_of(await self.query(_SETUP))
        self._schema, self.is_read_committed = f"{schema or 'public'}.", isolation == "read committed"

    async def query(self, sql: str, *values: str | None) -> Result:
        """Runs one of the library's statements, in which @ stands for the extension's schema."""
        self._send(sql, values)
        return await self._finish()

    def begin_stream(self, sql: str, *values: str | None) -> None:
        self._send(sql, values)
        self._libpq.set_single_row_mode()

    async def next_row(self) -> Row | None:
        # Rows that have waited in a buffer, as during a pause of this process, say nothing about the present.
        self._check()
        result = await self._next_result()
        if result and result.status == pq.ExecStatus.SINGLE_TUPLE:
            return row_of(result)
        await self._finish(result)
        return None

    async def execute(self, sql: str, parameters: Sequence[object]) -> Callable[[], list[tuple[Any, ...]]]:
        """Runs a statement of the caller's, with psycopg's placeholders and types.  Returns a function that converts its rows."""
        formats: list[PyFormat] = []

        def number(match: re.Match[str]) -> str:
            if match[1] == "%":
                return "%"
            if match[1] not in ("s", "b", "t"):
                raise psycopg.ProgrammingError(f"only %s, %b and %t are allowed as placeholders, not {match[0]!r}")
            formats.append(PyFormat(match[1]))
            return f"${len(formats)}"

        command = (re.sub("%(.?)", number, sql) if parameters else sql).encode()
        if len(formats) != len(parameters):
            raise psycopg.ProgrammingError(f"the statement has {len(formats)} placeholders for {len(parameters)} parameters")
        adapter = Transformer(self._driver)
        values = adapter.dump_sequence(parameters, formats)
        if parameters and isinstance(parameters[0], list) and len(parameters[0]) == 1:
            await self._refuse_list_for_text(command, adapter.types)
        self._libpq.send_query_params(command, values, adapter.types, adapter.formats)
        adapter.set_pgresult(result := await self._finish())
        return lambda: adapter.load_rows(0, result.ntuples, tuple)

    def interrupt(self) -> None:
        """Makes the running statement fail.  Any thread can call this."""
        if self._pid == os.getpid():
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        if self._pid == os.getpid():  # Otherwise the session is the parent's.
            if not self.is_idle:
                self.interrupt()  # A child process may have the descriptor too.
            self._libpq.finish()
        self._socket.close()

    async def _refuse_list_for_text(self, command: bytes, types: Sequence[int] | None) -> None:
        """Only the server can tell an array from a list of parameters, whose text it would take for a key."""
        self._libpq.send_prepare(b"", command, types)
        await self._finish()
        self._libpq.send_describe_prepared(b"")
        if (await self._finish()).param_type(0) == _TEXT_OID:
            raise TypeError("pass each parameter as an argument of its own, and not in a list")

    def _send(self, sql: str, values: Sequence[str | None]) -> None:
        encoded = [None if value is None else value.encode() for value in values]
        self._libpq.send_query_params(sql.replace("@", self._schema).encode(), encoded)

    def _check(self) -> float:
        """Returns the time that is left."""
        if (left := self.deadline - monotonic()) <= 0 or self._pid != os.getpid():
            raise Silence
        return left

    async def _next_result(self) -> Result | None:
        while (is_sending := self._libpq.flush()) or self._libpq.is_busy():
            # The longer limit is for input that TLS has buffered.
            await self._runtime.await_input(self._socket, min(self._check(), 0.001 if is_sending else 0.5))
            self._libpq.consume_input()
        return self._libpq.get_result()

    async def _finish(self, result: Result | None = None) -> Result:
        result = result or await self._next_result()
        assert result
        if result.status != pq.ExecStatus.FATAL_ERROR:
            if later := await self._next_result():
                await self._finish(later)
            return result
        error = error_from_result(result)
        if error.sqlstate is None:
            raise psycopg.OperationalError(str(error))
        with suppress(psycopg.OperationalError):
            await self._next_result()
        raise error
