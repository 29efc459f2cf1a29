from django.db import migrations


def clean_up(apps, _editor):
    apps.get_model("orders", "Order").objects.all().delete()


class Migration(migrations.Migration):
    dependencies = [("orders", "0001_initial")]
    operations = [migrations.RunPython(clean_up)]
