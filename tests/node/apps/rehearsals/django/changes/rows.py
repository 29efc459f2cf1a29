from django.db import migrations


def seed(apps, _editor):
    orders = apps.get_model("orders", "Order").objects
    orders.filter(id__lte=1000).update(note="early")
    orders.create(email="sample@example.org", amount=1)


class Migration(migrations.Migration):
    dependencies = [("orders", "0001_initial")]
    operations = [migrations.RunPython(seed)]
