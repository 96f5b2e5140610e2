import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("orders", "0001_initial")]
    operations = [
        migrations.CreateModel(
            name="Customer",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("name", models.CharField(max_length=100, unique=True)),
            ],
        ),
        migrations.AddField(
            "order",
            "customer",
            models.ForeignKey(null=True, on_delete=django.db.models.deletion.PROTECT, to="orders.customer"),
        ),
        migrations.RenameField("order", "count", "amount"),
        migrations.AlterField("order", "amount", models.BigIntegerField(default=1)),
        migrations.AlterField("order", "item", models.TextField()),
        migrations.AlterField("order", "note", models.TextField(default="")),
        migrations.AddConstraint(
            "order", models.CheckConstraint(condition=models.Q(("amount__gte", 0)), name="order_amount")
        ),
    ]
