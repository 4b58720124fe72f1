module rafture

go 1.25
