from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("orders", "0001_initial")]
    operations = [AddIndexConcurrently("order", models.Index(fields=["amount"], name="orders_amount"))]
