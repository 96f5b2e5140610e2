"""Configures Alembic so that paxoskv replicates the DDL of each migration to all nodes."""

from typing import Any

from alembic import context

import ledger


def is_ours(name: str | None, kind: str, _: Any) -> bool:
    """Other programs may have tables in the schema, too."""
    if kind == "schema":
        return name == "replicated"
    return kind != "table" or f"replicated.{name}" in ledger.Base.metadata.tables


# Replicated DDL cannot run in a transaction block.
with ledger.engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
    connection.exec_driver_sql("SET paxoskv.replicate_definitions = on")
    context.configure(
        connection=connection,
        target_metadata=ledger.Base.metadata,
        version_table_schema="replicated",
        include_schemas=True,
        include_name=is_ours,
    )
    context.run_migrations()
