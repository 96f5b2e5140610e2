from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            name="Order",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("item", models.CharField(db_index=True, max_length=50)),
                ("count", models.IntegerField(default=1)),
                ("note", models.TextField(null=True)),
                ("made", models.DateTimeField(auto_now_add=True)),
            ],
        ),
    ]
