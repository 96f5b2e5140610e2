"""A ledger on replicated tables.  It works through any node and survives the loss of one.

    ledger.py open BALANCE NAME...       create accounts
    ledger.py pay SOURCE TARGET AMOUNT   transfer money
    ledger.py show                       list the accounts
    ledger.py trade PAYMENTS             make random payments from four concurrent clients

The connection comes from PGHOST, PGPORT and the other libpq variables.  If they list several hosts, dead ones are skipped.
"""

import random
import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import TypeVar

from sqlalchemy import BigInteger, CheckConstraint, DateTime, ForeignKey, MetaData, Text, create_engine, func, select
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.exc import DBAPIError, OperationalError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

# Under REPEATABLE READ, a concurrent change between our SELECT and our UPDATE causes a retry instead of a lost update.
engine = create_engine("postgresql+psycopg://", isolation_level="REPEATABLE READ", pool_pre_ping=True)

Result = TypeVar("Result")


class Base(DeclarativeBase):
    metadata = MetaData(schema="replicated")
    type_annotation_map = {str: Text, int: BigInteger, datetime: DateTime(timezone=True)}


class Account(Base):
    __tablename__ = "accounts"
    __table_args__ = (CheckConstraint("balance >= 0", name="accounts_balance_check"),)

    name: Mapped[str] = mapped_column(primary_key=True)
    balance: Mapped[int]


class Payment(Base):
    __tablename__ = "payments"

    id: Mapped[uuid.UUID] = mapped_column(primary_key=True)
    source: Mapped[str] = mapped_column(ForeignKey(Account.name))
    target: Mapped[str] = mapped_column(ForeignKey(Account.name))
    amount: Mapped[int]
    made: Mapped[datetime] = mapped_column(server_default=func.now())


def transact(work: Callable[[Session], Result]) -> Result:
    """Runs work() in a transaction, and retries after a conflict or a node failure.  An error at COMMIT can leave the
    outcome unknown, so work() must be idempotent."""
    until = time.monotonic() + 60
    while True:
        try:
            with Session(engine, expire_on_commit=False) as session, session.begin():
                return work(session)
        except DBAPIError as error:
            if not (isinstance(error, OperationalError) or error.connection_invalidated) or time.monotonic() > until:
                raise
            time.sleep(random.uniform(0, 0.1))


def pay(source: str, target: str, amount: int) -> uuid.UUID:
    """Makes the payment exactly once: its ID is generated outside the retry loop."""
    payment_id = uuid.uuid4()

    def work(session: Session) -> None:
        payment = insert(Payment).values(id=payment_id, source=source, target=target, amount=amount)
        if session.scalar(payment.on_conflict_do_nothing().returning(Payment.id)) is None:
            return  # An earlier attempt was committed.
        session.get_one(Account, source).balance -= amount
        session.get_one(Account, target).balance += amount

    transact(work)
    return payment_id


def open_account(name: str, balance: int) -> None:
    """Creates the account unless it exists."""
    account = insert(Account).values(name=name, balance=balance).on_conflict_do_nothing()
    transact(lambda session: session.execute(account))


def accounts() -> list[Account]:
    return transact(lambda session: list(session.scalars(select(Account).order_by(Account.name))))


def trade(payments: int) -> None:
    names = [account.name for account in accounts()]

    def pay_somebody(_: int) -> None:
        source, target = random.sample(names, 2)
        pay(source, target, 1)

    with ThreadPoolExecutor(4) as clients:
        for _ in clients.map(pay_somebody, range(payments)):
            pass


def main() -> None:
    match sys.argv[1:]:
        case ["open", balance, *names]:
            for name in names:
                open_account(name, int(balance))
        case ["pay", source, target, amount]:
            print(pay(source, target, int(amount)))
        case ["show"]:
            for account in accounts():
                print(account.name, account.balance)
        case ["trade", payments]:
            trade(int(payments))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
