"""Runs the ORM blocks of the manual on PostgreSQL, and shows each trap with and without its remedy."""

import contextlib

import django
import manual
import psycopg
import pytest
import sqlalchemy
from django.conf import settings
from django.db import IntegrityError, connection, models, transaction
from shop import Shop
from sqlalchemy import orm

pytestmark = pytest.mark.parametrize("db", ["PostgreSQL"], indirect=True)
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql"}})
django.setup()


class DjangoVenue(models.Model):
    city = models.TextField()

    class Meta:
        app_label, db_table = "shop", "venue"


class DjangoEvent(models.Model):
    event_id = models.BigIntegerField(primary_key=True)
    available = models.IntegerField()
    version = models.BigIntegerField()
    name = models.TextField()
    venue = models.ForeignKey(DjangoVenue, models.PROTECT)

    class Meta:
        app_label, db_table = "shop", "event"


class AlchemyEvent(orm.declarative_base()):
    __tablename__ = "event"
    event_id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    available: orm.Mapped[int]
    version: orm.Mapped[int]


@pytest.fixture(autouse=True)
def event_with_one_seat(db):
    shop = Shop(db).create({1: 1})
    shop.run("update event set version = 0")
    shop.run("create table venue as select 1 as id, 'Lima' as city")
    shop.run("alter table event add name text default '', add venue_id int default 1")
    options = psycopg.conninfo.conninfo_to_dict(db.address)
    connection.settings_dict.update(NAME=options.pop("dbname"), OPTIONS=options)
    yield
    connection.close()


def paste(code, **names):
    """Runs a block with no imports except its own."""
    exec(code, names)
    return names["taken"]


@contextlib.contextmanager
def django_buyer(db, code=None):
    try:
        with transaction.atomic():
            yield lambda quantity: paste(
                code or manual.block("django"), Event=DjangoEvent, event_id=1, quantity=quantity
            )
    finally:
        connection.close()  # each thread has its own


def new_session(db):
    url = sqlalchemy.make_url(db.address).set(drivername="postgresql+psycopg")
    return orm.Session(sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool))


@contextlib.contextmanager
def alchemy_buyer(db):
    with new_session(db) as session, session.begin():
        yield lambda quantity: paste(
            manual.block("sqlalchemy"), Event=AlchemyEvent, session=session, event_id=1, quantity=quantity
        )


def buy(db, buyer, quantity=1, **options):
    with buyer(db, **options) as take:
        return take(quantity)


def race(db, buyer, **options):
    with buyer(db, **options) as take:
        first = take(1)
        second = db.start_until_blocked(lambda: buy(db, buyer, **options))
    return first, second.result()


def counter_and_version(db):
    return db.run(db.observer, "select available, version from event").rows[0]


@pytest.mark.parametrize("name, library", [("Django", django), ("SQLAlchemy", sqlalchemy)])
def test_the_manual_names_this_version(name, library):
    assert manual.says(f"{name} {library.__version__.rsplit('.', 1)[0]}")


@pytest.mark.parametrize("buyer", [django_buyer, alchemy_buyer])
def test_one_of_two_buyers_gets_the_last_seat(db, buyer):
    assert (race(db, buyer), counter_and_version(db)) == ((1, 0), (0, 1))


@pytest.mark.parametrize("buyer", [django_buyer, alchemy_buyer])
def test_an_impossible_quantity_takes_nothing(db, buyer):
    assert not any(buy(db, buyer, quantity) for quantity in (-1, 0, 2))
    assert counter_and_version(db) == (1, 0)


def test_django_does_not_check_a_filter_on_a_related_table_again(db):
    code = manual.block("django").replace(".filter(", ".filter(venue__city='Lima', ")
    with pytest.raises(IntegrityError, match="event_available_check"):
        race(db, django_buyer, code=code)
    db.column("alter table event drop constraint event_available_check")
    db.column("update event set available = 1")
    assert race(db, django_buyer, code=code) == (1, 1)


@pytest.mark.parametrize("with_remedy, sold", [(False, 2), (True, 1)])
def test_django_saves_an_old_counter(db, with_remedy, sold):
    event = DjangoEvent.objects.get()
    first = buy(db, django_buyer)
    event.name = "Concert"
    eval("event." + manual.quoted("save(update_fields" if with_remedy else "save()"))
    assert (first + buy(db, django_buyer), db.column("select name from event")) == (sold, ["Concert"])


@pytest.mark.parametrize("with_remedy, available", [(False, 1), (True, 0)])
def test_sqlalchemy_keeps_old_values_after_a_row_lock(db, with_remedy, available):
    query = sqlalchemy.select(AlchemyEvent).with_for_update()
    if with_remedy:
        query = eval("query." + manual.quoted("execution_options("))
    with new_session(db) as session:
        loaded = session.get(AlchemyEvent, 1)
        with alchemy_buyer(db) as take:
            take(1)
            locked = db.start_until_blocked(lambda: session.scalars(query).one())
        assert locked.result() is loaded
        assert loaded.available == available


def test_the_sqlalchemy_block_leaves_a_loaded_object_outdated_but_does_not_write_it_back(db):
    db.column("update event set available = 3")
    with new_session(db) as session:
        loaded = session.get(AlchemyEvent, 1)
        buy(db, alchemy_buyer)
        assert paste(manual.block("sqlalchemy"), Event=AlchemyEvent, session=session, event_id=1, quantity=1)
        session.flush()
        assert loaded.available == 2
        query = eval(
            "query." + manual.quoted("execution_options("), {"query": sqlalchemy.select(AlchemyEvent)}
        )
        assert session.scalars(query).one() is loaded
        assert loaded.available == 1
        session.commit()
    assert counter_and_version(db) == (1, 2)
