"""Connects with the URL in the first argument, and runs the statement in the second."""
import asyncio
import sys

import asyncpg


async def main():
    connection = await asyncpg.connect(sys.argv[1])
    await connection.execute(sys.argv[2])
    await connection.close()


asyncio.run(main())
