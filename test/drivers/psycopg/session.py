"""The psycopg 3 client of test/drivers/sessions, which describes its input and output."""

import enum
import os
import sys

import psycopg
from psycopg.types.enum import EnumInfo, register_enum

Mood = enum.Enum("Mood", "sad glad")
MOODS = [Mood.sad, Mood.glad]
INSERT = "INSERT INTO events (key, moods) VALUES (%s, %b) RETURNING moods"


def statement(key):
    assert connection.execute(INSERT, (key, MOODS), binary=True).fetchone() == (MOODS,)


def transaction(key):
    with connection.transaction():
        statement(key)
        with connection.transaction():
            statement(key)


def batch(key):
    with connection.pipeline():
        connection.execute(INSERT, (key, MOODS))
        connection.execute(INSERT, (key, MOODS))


def copy(key):
    with connection.cursor().copy("COPY events (key, moods) FROM STDIN") as stream:
        stream.write_row((key, MOODS))
        stream.write_row((key, MOODS))


def begin(_):
    connection.execute("BEGIN")


def ping(_):
    """This is the check of psycopg_pool."""
    connection.execute("")


def commit(_):
    connection.commit()


threshold = None if os.environ.get("UNPREPARED") else 0
with psycopg.connect(sys.argv[1], autocommit=True, prepare_threshold=threshold) as connection:
    connection.execute("SET search_path = shop")
    register_enum(EnumInfo.fetch(connection, "mood"), connection, Mood)
    for line in sys.stdin:
        step, key = line.split()
        try:
            globals()[step](key)
            print("00000", flush=True)
        except psycopg.Error as error:
            print(error.sqlstate, repr(error), flush=True)
