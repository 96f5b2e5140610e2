"""Payments between them"""

import sqlalchemy as sa
from alembic import op

revision = "2"
down_revision = "1"


def upgrade() -> None:
    op.create_table(
        "payments",
        sa.Column("id", sa.Uuid, primary_key=True),
        sa.Column("source", sa.Text, sa.ForeignKey("replicated.accounts.name"), nullable=False),
        sa.Column("target", sa.Text, sa.ForeignKey("replicated.accounts.name"), nullable=False),
        sa.Column("amount", sa.BigInteger, nullable=False),
        sa.Column("made", sa.DateTime(timezone=True), server_default=sa.func.now(), nullable=False),
        schema="replicated",
    )


def downgrade() -> None:
    op.drop_table("payments", schema="replicated")
