module domicile.example/domicile.git/tests/drivers/go

go 1.19
