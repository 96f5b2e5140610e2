"""The SQLAlchemy client of test/drivers/sessions, which describes its input and output."""

import sys

from sqlalchemy import ARRAY, BigInteger, Column, Enum, MetaData, Table, Text, create_engine
from sqlalchemy.exc import DBAPIError

MOODS = ["sad", "glad"]
events = Table("events", MetaData(), Column("id", BigInteger, primary_key=True), Column("key", Text),
               Column("moods", ARRAY(Enum(*MOODS, name="mood"))))
INSERT = events.insert().returning(events.c.moods)


def statement(connection, row):
    assert connection.scalar(INSERT, row) == MOODS


def transaction(connection, row):
    statement(connection, row)
    with connection.begin_nested():
        statement(connection, row)


def batch(connection, row):
    connection.execute(events.insert(), [row, row])


def copy(connection, row):
    """SQLAlchemy has no COPY.  Its bulk load is one INSERT of several rows."""
    assert connection.scalars(INSERT, [row, row]).all() == [MOODS, MOODS]


engine = create_engine(sys.argv[1].replace(":", "+psycopg:", 1), pool_size=1)
with engine.begin() as connection:
    connection.exec_driver_sql("SET search_path = shop")
for line in sys.stdin:
    step, key = line.split()
    try:
        with engine.begin() as connection:
            globals()[step](connection, {"key": key, "moods": MOODS})
        print("00000", flush=True)
    except DBAPIError as error:
        print(error.orig.sqlstate, repr(error.orig), flush=True)
