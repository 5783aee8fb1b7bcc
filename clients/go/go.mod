module epoxy.example/epoxy

go 1.24
