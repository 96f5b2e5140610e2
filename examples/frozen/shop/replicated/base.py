"""Django's PostgreSQL backend, changed to run each DDL statement outside a transaction block, as paxoskv requires."""

from typing import Any, Self

from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.backends.postgresql import base, schema


class DatabaseSchemaEditor(schema.DatabaseSchemaEditor):
    # The PostgreSQL versions add SET CONSTRAINTS to the same query string, which makes it a transaction block.
    sql_update_with_default = BaseDatabaseSchemaEditor.sql_update_with_default
    sql_create_column_inline_fk = BaseDatabaseSchemaEditor.sql_create_column_inline_fk
    sql_delete_fk = BaseDatabaseSchemaEditor.sql_delete_fk

    # If atomic_migration is false, __enter__() starts no transaction for the migration.  If it is true, Django starts none
    # for the individual operations.
    def __enter__(self) -> Self:
        self.atomic_migration = False
        super().__enter__()
        self.atomic_migration = True
        return self

    def __exit__(self, *error: Any) -> None:
        self.atomic_migration = False
        super().__exit__(*error)


class DatabaseWrapper(base.DatabaseWrapper):
    SchemaEditorClass = DatabaseSchemaEditor
