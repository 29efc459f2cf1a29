"""What the app reads."""

from django.db import models


class Order(models.Model):
    email = models.TextField()
    amount = models.IntegerField()
    note = models.TextField(null=True)

    class Meta:
        db_table = "orders"
