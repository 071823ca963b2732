"""Django: the migrations of its own applications in both directions, and ORM queries compared with MariaDB."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import django
from comparison import Results, assert_equal
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connections, transaction
from django.db.models import Avg, Count, Exists, F, Max, OuterRef, Q, Value, Window, functions
from servers import HOST, Server

APPLICATIONS = ["contenttypes", "auth", "admin", "sessions", "sites", "flatpages", "redirects"]
START = datetime(2023, 12, 25, 23, 59, 59, 250000, UTC)


def writes(alias: str, users: Any) -> Results:
    group = apps.get_model("auth.Group").objects.using(alias).create(name="Staff")
    names = ["Oslo", "berlin", "Zürich", "100%_x", "o'clock"]
    users.bulk_create(users.model(username=name, date_joined=START + timedelta(days=5 * day)) for day, name in enumerate(names))
    group.user_set.add(*users.filter(username__istartswith="o"))
    with transaction.atomic(alias):
        created = [users.update_or_create(username=name, defaults={"date_joined": START})[1] for name in ("BERLIN", "Lima")]
        try:
            with transaction.atomic(alias):
                users.create(username="OSLO")
            raise AssertionError("the unique key accepted a duplicate")
        except IntegrityError:
            pass
    updated = users.filter(groups__name="staff").update(last_login=F("date_joined") + timedelta(hours=30), is_staff=True)
    users.bulk_create([users.model(username="Lima", last_name="Peru")], update_conflicts=True, update_fields=["last_name"])
    return {"writes": [*created, updated, users.update(is_active=True), users.filter(username__contains="%_").delete()]}


def queries(users: Any) -> Results:
    names = users.order_by("username").values_list("username")
    found = {"all": names.values_list("username", "last_name", "is_staff", "last_login", "date_joined")}
    for lookup in ("exact", "iexact", "contains", "icontains", "startswith", "iendswith", "regex", "iregex", "gt"):
        found[lookup] = names.filter(Q(**{f"username__{lookup}": "oslo"}) | Q(**{f"username__{lookup}": "L"}))
    for unit in ("year", "quarter", "month", "week", "day", "hour", "second"):
        found[unit] = names.values_list(functions.Trunc("date_joined", unit), functions.Extract("date_joined", unit))
    found["strings"] = names.values_list(functions.Concat("username", Value("!")), functions.Length("username"), functions.MD5("username"))
    found["duration"] = names.values_list(F("last_login") - F("date_joined"))
    found["groups"] = names.annotate(count=Count("groups")).filter(count__gt=0)
    found["window"] = names.annotate(rank=Window(functions.Rank(), order_by="date_joined"))
    found["exists"] = names.filter(Exists(users.filter(date_joined__gt=OuterRef("date_joined"))))
    found["union"] = names.order_by().filter(is_staff=True).union(names.order_by().filter(last_name="peru")).order_by("-username")
    found["aggregates"] = users.aggregate(Max("date_joined"), length=Avg(functions.Length("username"))).items()
    return {label: list(rows) for label, rows in found.items()}


def constraints(found: dict[str, Any]) -> list[Any]:
    """Unless the engine is InnoDB, Django names and creates the indexes of foreign keys itself, and does not read sort orders."""
    referencing = [key["columns"] for key in found.values() if key["foreign_key"]]
    named = [
        (name, key["columns"], key["primary_key"], key["unique"], key["foreign_key"])
        for name, key in sorted(found.items())
        if key["unique"] or key["foreign_key"] or (key["index"] and key["columns"] not in referencing)
    ]
    indexed = {key["columns"][0] for key in found.values() if key["index"]}
    return [*named, indexed, sorted(key["columns"] for key in found.values() if key["check"])]


def scenario(alias: str) -> Results:
    call_command("migrate", database=alias, verbosity=0, skip_checks=True)
    users, connection = apps.get_model("auth.User").objects.using(alias), connections[alias]
    results = writes(alias, users) | queries(users)
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names():
            results[table] = constraints(connection.introspection.get_constraints(cursor, table))
    call_command("flush", database=alias, verbosity=0, interactive=False)
    for application in APPLICATIONS:
        call_command("migrate", application, "zero", database=alias, verbosity=0, skip_checks=True)
    return results | {"remaining tables": connection.introspection.table_names()}


def run(stoa: Server, reference: Server) -> None:
    databases = {}
    for alias, server in (("default", stoa), ("reference", reference)):
        server.sql("CREATE DATABASE django")
        databases[alias] = {"ENGINE": "django.db.backends.mysql", "HOST": HOST, "PORT": server.port, "USER": "root", "NAME": "django"}
    settings.configure(DATABASES=databases, INSTALLED_APPS=[f"django.contrib.{name}" for name in APPLICATIONS], SITE_ID=1, TIME_ZONE="UTC")
    django.setup()
    assert_equal(scenario("default"), scenario("reference"))
