module epoxy.example/driver

go 1.24

require epoxy.example/epoxy v0.0.0

replace epoxy.example/epoxy => ../../../../clients/go
