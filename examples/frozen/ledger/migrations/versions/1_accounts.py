"""Accounts"""

import sqlalchemy as sa
from alembic import op

revision = "1"
down_revision = None


def upgrade() -> None:
    op.create_table(
        "accounts",
        sa.Column("name", sa.Text, primary_key=True),
        sa.Column("balance", sa.BigInteger, nullable=False),
        sa.CheckConstraint("balance >= 0", name="accounts_balance_check"),
        schema="replicated",
    )


def downgrade() -> None:
    op.drop_table("accounts", schema="replicated")
