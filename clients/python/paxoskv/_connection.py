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
    (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'paxoskv'), current_setting('transaction_isolation'),
    (SELECT pg_is_in_recovery() OR setting = 'on' AND source = 'configuration file' FROM pg_settings WHERE name = 'default_transaction_read_only')"""
_TEXT_OID = 25
_COPYING = (pq.ExecStatus.COPY_IN, pq.ExecStatus.COPY_OUT)


class Silence(psycopg.OperationalError):
    def __init__(self) -> None:
        super().__init__("the node has not answered in time")


def _decode(value: bytes | None) -> str | None:
    return None if value is None else str(value, "utf-8")


def row_of(result: Result, index: int = 0) -> Row:
    return [_decode(result.get_value(index, column)) for column in range(result.nfields)]


class Connection:
    def __init__(self, driver: Any, node: int, runtime: Runtime, pid: int) -> None:
        self.node = node
        self.deadline = 0.0
        self.is_read_committed, self.is_node_read_only = True, False
        self._driver, self._runtime, self._pid, self._schema = driver, runtime, pid, "public."
        self._libpq: pq.abc.PGconn = driver.pgconn
        # libpq closes its descriptor whenever it sees fit, so waits and other threads need their own.
        self._socket = socket.socket(fileno=socket.dup(self._libpq.socket))

    @property
    def is_idle(self) -> bool:
        return self._libpq.transaction_status == pq.TransactionStatus.IDLE and not self._libpq.pipeline_status

    async def set_up(self) -> None:
        if not self.is_idle:
            raise psycopg.ProgrammingError("the connect function has left a transaction open")
        _, _, schema, isolation, is_read_only = row_of(await self.query(_SETUP))
        self.is_node_read_only = is_read_only == "t"
        self._schema, self.is_read_committed = f"{schema or 'public'}.", isolation == "read committed"

    async def query(self, sql: str, *values: str | None) -> Result:
        """Runs one of the library's statements, in which @ stands for the extension's schema."""
        self._send(sql, values)
        return await self._finish()

    def begin_stream(self, sql: str, *values: str | None) -> None:
        self._send(sql, values)
        self._libpq.set_single_row_mode()

    async def next_row(self) -> Row | None:
        self._check_process()
        result = await self._next_result()
        if result and result.status == pq.ExecStatus.SINGLE_TUPLE:
            return row_of(result)
        await self._finish(result)
        return None

    async def execute(self, sql: str, parameters: Sequence[object], is_read_only: bool = False) -> Callable[[], list[tuple[Any, ...]]]:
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
        self._check_process()
        if wrapped := [i for i, value in enumerate(parameters) if isinstance(value, tuple) or (isinstance(value, list) and len(value) == 1)]:
            await self._refuse_as_text(wrapped, command, adapter.types)
        if is_read_only:
            self._libpq.enter_pipeline_mode()
            self._libpq.send_query_params(b"BEGIN READ ONLY", None)
        self._libpq.send_query_params(command, values, adapter.types, adapter.formats)
        adapter.set_pgresult(result := await (self._commit_pipeline() if is_read_only else self._finish()))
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

    async def _commit_pipeline(self) -> Result:
        """Returns the result of the statement after BEGIN.  An error leaves the connection in the pipeline, so it is not used again."""
        self._libpq.send_query_params(b"COMMIT", None)
        self._libpq.pipeline_sync()
        _, result, _ = await self._finish(), await self._finish(), await self._finish()
        await self._next_result()
        self._libpq.exit_pipeline_mode()
        return result

    async def _refuse_as_text(self, indexes: list[int], command: bytes, types: Sequence[int] | None) -> None:
        """Only the server can tell an array or a row from a list or tuple of parameters, whose text it would take for a key or value."""
        self._libpq.send_prepare(b"", command, types)
        await self._finish()
        self._libpq.send_describe_prepared(b"")
        if _TEXT_OID in map((await self._finish()).param_type, indexes):
            raise TypeError("pass each parameter as an argument of its own, and not in a list or tuple")

    def _send(self, sql: str, values: Sequence[str | None]) -> None:
        self._check_process()
        encoded = [None if value is None else value.encode() for value in values]
        self._libpq.send_query_params(sql.replace("@", self._schema).encode(), encoded)

    def _check_process(self) -> None:
        """Greenlets survive a fork, and must leave the parent's socket alone.  So this comes between any wait and the next I/O."""
        if self._pid != os.getpid():
            raise Silence

    async def _next_result(self) -> Result | None:
        while (is_sending := self._libpq.flush()) or self._libpq.is_busy():
            if (left := self.deadline - monotonic()) <= 0:
                raise Silence
            # The longer limit is for input that TLS has buffered.
            await self._runtime.await_input(self._socket, min(left, 0.001 if is_sending else 0.5))
            self._check_process()
            self._libpq.consume_input()
        return self._libpq.get_result()

    async def _finish(self, result: Result | None = None) -> Result:
        result = result or await self._next_result()
        assert result
        if result.status != pq.ExecStatus.FATAL_ERROR:
            if later := await self._next_result():
                if later.status in _COPYING:
                    raise ValueError("COPY is not supported; use SELECT")
                await self._finish(later)
            return result
        error = error_from_result(result)
        if error.sqlstate is None:
            raise psycopg.OperationalError(str(error))
        with suppress(psycopg.OperationalError):
            await self._next_result()
        raise error
