"""A Django site with django-oscar, one product and some accounts. gunicorn calls `create` once, before it
starts its workers.

No model, view or template of oscar is replaced. SHOP_DATABASE_URL names an empty PostgreSQL database.
"""

import os
import secrets

import oscar
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection
from oscar import defaults
from psycopg.conninfo import conninfo_to_dict

ACCOUNTS = 20
DATABASE = conninfo_to_dict(os.environ["SHOP_DATABASE_URL"])
PAGE_CONTEXT = [
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
    "django.template.context_processors.request",
    "oscar.core.context_processors.metadata",
]
SETTINGS = {
    "ALLOWED_HOSTS": ["127.0.0.1"],
    "AUTHENTICATION_BACKENDS": ["oscar.apps.customer.auth_backends.EmailBackend"],
    "DATABASES": {
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": DATABASE["dbname"],
            "OPTIONS": DATABASE,
            "CONN_MAX_AGE": None,
            "ATOMIC_REQUESTS": True,  # one transaction per request, as oscar's manual recommends
        }
    },
    "EMAIL_BACKEND": "django.core.mail.backends.dummy.EmailBackend",
    "HAYSTACK_CONNECTIONS": {"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}},
    "INSTALLED_APPS": oscar.INSTALLED_APPS,
    "LOGGING_CONFIG": None,  # Python then prints errors to the standard error
    "MIDDLEWARE": [
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
        "oscar.apps.basket.middleware.BasketMiddleware",
    ],
    "OSCAR_THUMBNAILER": f"{__name__}.NoThumbnails",
    # Saves processor time; only for tests.
    "PASSWORD_HASHERS": ["django.contrib.auth.hashers.MD5PasswordHasher"],
    "ROOT_URLCONF": __name__,
    "SECRET_KEY": secrets.token_hex(),
    "SITE_ID": 1,
    "STATIC_URL": "/static/",
    "TEMPLATES": [
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {"context_processors": PAGE_CONTEXT},
        }
    ],
}
urlpatterns = []


class NoThumbnails:
    def generate_thumbnail(self, source, **options):
        return None


def create():
    usual = {name: value for name, value in vars(defaults).items() if name.isupper()}
    settings.configure(**(usual | SETTINGS))
    application = get_wsgi_application()
    urlpatterns.extend(apps.get_app_config("oscar").get_urls())

    # Creating the tables from the models is much faster than running the migrations.
    settings.MIGRATION_MODULES = {app.label: None for app in apps.get_app_configs()}
    call_command("migrate", run_syncdb=True, verbosity=0)
    add_product()
    for number in range(1, ACCOUNTS + 1):
        apps.get_model("auth.User").objects.create_user(
            f"buyer{number}", f"buyer{number}@example.com", "test-password"
        )
    connection.close()  # the workers must not share it
    return application


def add_product():
    def add(model, **fields):
        return apps.get_model(model).objects.create(**fields)

    tickets = add("catalogue.ProductClass", name="Tickets", requires_shipping=False, track_stock=True)
    concert = add("catalogue.Product", title="Concert", product_class=tickets)
    add(
        "partner.StockRecord",
        product=concert,
        partner=add("partner.Partner", name="Hall"),
        partner_sku="1",
        price=20,
    )
    # Otherwise the first buyers race to insert this row of statistics, which is not the race that we test.
    add("analytics.ProductRecord", product=concert)
