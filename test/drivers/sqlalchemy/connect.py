"""Connects with the URL in the first argument, and runs the statement in the second."""
import sys

import sqlalchemy

with sqlalchemy.create_engine(sys.argv[1]).begin() as connection:
    connection.exec_driver_sql(sys.argv[2])
