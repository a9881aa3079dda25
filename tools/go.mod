// The tools of "make lint", "make build-all" and "make generate". They are a module of their own, so
// that programs that import kith do not depend on them.
module github.com/kith-go/kith/tools

go 1.27.0

tool (
	github.com/planetscale/vtprotobuf/cmd/protoc-gen-go-vtproto
	google.golang.org/protobuf/cmd/protoc-gen-go
	honnef.co/go/tools/cmd/staticcheck
)

require golang.org/x/tools v0.54.0

require (
	github.com/BurntSushi/toml v1.6.0 // indirect
	github.com/planetscale/vtprotobuf v0.6.2 // indirect
	golang.org/x/exp/typeparams v0.0.0-20261113113407-e3970619a1a4 // indirect
	golang.org/x/mod v0.44.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
	honnef.co/go/tools v0.8.2 // indirect
)
