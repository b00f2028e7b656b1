"""Uses the guards through SQLAlchemy and Alembic. Usage: sqlalchemy_app.py SCENARIO URL [ARGUMENT...]"""

import sys
from typing import Any

from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import BigInteger, Column, MetaData, Text, create_engine, func, select, update
from sqlalchemy.engine import Engine
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session, declarative_base

Base: Any = declarative_base()


class Report(Base):
    __tablename__ = "reports"
    id = Column(BigInteger, primary_key=True)
    body = Column(Text)
    fence = Column(BigInteger)


def migrate(engine: Engine, sql: str, upgrade: str, name_filter: str) -> None:
    """Installs the guards with the guide's code, and checks that its filter hides their table from autogenerate."""
    with engine.begin() as connection:
        exec(upgrade, {"op": Operations(MigrationContext.configure(connection)), "sql": sql})
    names: dict[str, Any] = {}
    exec(name_filter, names)
    for options, expected in [({}, ["remove_table"]), ({"include_name": names["include_name"]}, [])]:
        with engine.connect() as connection:
            changes = compare_metadata(MigrationContext.configure(connection, opts=options), MetaData())
        assert [change[0] for change in changes] == expected, changes


def write_twice(engine: Engine) -> None:
    """Holder 7 writes before and after holder 8. The ORM leaves the unchanged fence out of the second UPDATE."""
    old, new = Session(engine, expire_on_commit=False), Session(engine)
    row = old.get(Report, 1)

    def write(session: Session, report: Report, fence: int, *, guard: bool) -> str:
        try:
            if guard:
                session.execute(select(func.holdfast_guard("job", fence)))
            report.body, report.fence = f"{report.body} {fence}", fence
            session.commit()
        except DBAPIError as error:
            session.rollback()
            return str(error.orig.pgcode)
        return "ok"

    assert write(old, row, 7, guard=True) == "ok"
    assert write(new, new.get(Report, 1), 8, guard=True) == "ok"
    assert write(old, row, 7, guard=False) == "GUARD"
    assert write(old, row, 7, guard=True) == "STALE"
    assert old.execute(update(Report).where(Report.fence <= 7).values(body="late", fence=7)).rowcount == 0
    old.commit()
    assert new.get(Report, 1).body == "first 7 8"


if __name__ == "__main__":
    scenario, url, *arguments = sys.argv[1:]
    {"migrate": migrate, "write_twice": write_twice}[scenario](create_engine(url), *arguments)
