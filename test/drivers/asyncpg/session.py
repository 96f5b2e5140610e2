"""The asyncpg client of test/drivers/sessions, which describes its input and output."""

import asyncio
import os
import sys

import asyncpg

MOODS = ["sad", "glad"]
INSERT = "INSERT INTO events (key, moods) VALUES ($1, $2) RETURNING moods"


async def statement(connection, key):
    """This fetches only one row, so the portal is still suspended when it commits."""
    assert await connection.fetchval(INSERT, key, MOODS) == MOODS


async def transaction(connection, key):
    async with connection.transaction():
        await statement(connection, key)
        async with connection.transaction():
            await statement(connection, key)


async def batch(connection, key):
    await connection.executemany(INSERT, [(key, MOODS)] * 2)


async def copy(connection, key):
    await connection.copy_records_to_table("events", columns=["key", "moods"], records=[(key, MOODS)] * 2)


async def main():
    connection = await asyncpg.connect(sys.argv[1], statement_cache_size=0 if os.environ.get("UNPREPARED") else 100)
    await connection.execute("SET search_path = shop")
    for line in sys.stdin:
        step, key = line.split()
        try:
            await globals()[step](connection, key)
            print("00000", flush=True)
        except asyncpg.PostgresError as error:
            print(error.sqlstate, repr(error), flush=True)
    await connection.close()


asyncio.run(main())
