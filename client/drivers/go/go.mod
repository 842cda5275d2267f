module domicile.example/domicile.git/client/drivers/go

go 1.19
