"""The models that the guides leave to the reader. Some stop an example just after its write."""

# ruff: noqa: DJ008

from django.contrib.auth.models import Group, User
from django.db import models
from django.db.models.signals import post_save
from django.dispatch import receiver

from guides.probes import await_kill


class Write(models.Model):
    """A write of an example, which commits or rolls back with it."""

    subject = models.TextField()
    value = models.TextField()


class GatewayPayout(models.Model):
    """What the provider knows about a payout."""

    reference = models.TextField(primary_key=True)
    status = models.TextField()


class Order(models.Model):
    total = models.IntegerField(default=0)
    paid = models.BooleanField(default=False)
    status = models.TextField()


class Product(models.Model):
    name = models.TextField()


class Total(models.Model):
    customer = models.IntegerField(unique=True)
    cents = models.IntegerField(default=0)


class Seller(models.Model):
    cents = models.IntegerField(default=0)


class Payout(models.Model):
    reference = models.TextField(unique=True)
    status = models.TextField(default="pending")
    cents = models.IntegerField()
    seller = models.ForeignKey(Seller, models.CASCADE)


class Posts(models.Manager):
    def bulk_update(self, posts, fields):
        super().bulk_update(posts, fields)
        Write.objects.bulk_create(Write(subject="slug", value=post.slug) for post in posts)
        if posts[0].title != "old 0":  # Stop in the second chunk.
            await_kill("blog.tasks.fill_slugs")


class Post(models.Model):
    title = models.TextField()
    slug = models.TextField()

    objects = Posts()


class Upload(models.Model):
    file = models.FileField()
    status = models.TextField()
    job = models.TextField()


@receiver(post_save)
def stop_after_a_write(instance, update_fields, **kwargs):
    match instance:
        case Order() if update_fields:
            Write.objects.create(subject=f"order {instance.pk}", value=instance.status)
            await_kill("guides.streams.set_status")
        case Payout(status="failed"):
            await_kill("blog.handlers.update_payout")
        case Post():
            await_kill("blog.tasks.import_titles")
        case Group():
            await_kill("guides.tasks_page.open_account")
        case User():
            await_kill("guides.workflows.sign_up")


ADDED_UP_BY = {"guides.Total": "guides.streams.add_up", "shop.Account": "shop.streams.book"}
plain_update = models.QuerySet.update


def update_and_stop(rows, **values):
    count = plain_update(rows, **values)
    if handler := ADDED_UP_BY.get(rows.model._meta.label):
        await_kill(handler)
    return count


models.QuerySet.update = update_and_stop  # update() sends no signal, and the README defines its own model.
