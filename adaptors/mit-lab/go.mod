module rafture/lab

go 1.25

require rafture v0.0.0

replace rafture => ../go
