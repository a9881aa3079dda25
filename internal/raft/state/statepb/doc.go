// Package statepb defines the formats of package state: the commands of the replicated log
// and the snapshots of the state machine. Fields are added, never renumbered (S9).
//
// After a change of state.proto run go generate ./internal/raft/state/statepb. It needs protoc
// (apt-get install protobuf-compiler); the plugins are tools of tools/go.mod.
package statepb

//go:generate go -C ../../../../tools build -o ../bin/ google.golang.org/protobuf/cmd/protoc-gen-go github.com/planetscale/vtprotobuf/cmd/protoc-gen-go-vtproto
//go:generate sh -c "PATH=$(cd ../../../../bin && pwd):$DOLLAR{PATH} protoc -Ikith/state/v1=. --go_out=. --go_opt=module=github.com/kith-go/kith/internal/raft/state/statepb --go-vtproto_out=. --go-vtproto_opt=module=github.com/kith-go/kith/internal/raft/state/statepb,features=marshal+unmarshal+size+pool,pool=github.com/kith-go/kith/internal/raft/state/statepb.Entry,pool=github.com/kith-go/kith/internal/raft/state/statepb.Batch,pool=github.com/kith-go/kith/internal/raft/state/statepb.Command,pool=github.com/kith-go/kith/internal/raft/state/statepb.Txn kith/state/v1/state.proto"
