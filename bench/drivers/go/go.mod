module domicile.example/domicile.git/bench/drivers/go

go 1.19
