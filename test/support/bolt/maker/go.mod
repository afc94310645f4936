module bolt-maker

go 1.27.0

require (
	github.com/coreos/go-semver v0.3.1
	go.etcd.io/bbolt v1.4.4
	go.etcd.io/etcd/api/v3 v3.6.18
	go.etcd.io/etcd/server/v3 v3.6.18
	go.etcd.io/raft/v3 v3.6.0
)

require (
	github.com/gogo/protobuf v1.3.2 // indirect
	github.com/golang/protobuf v1.5.4 // indirect
	github.com/grpc-ecosystem/grpc-gateway/v2 v2.29.0 // indirect
	golang.org/x/net v0.64.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
	golang.org/x/text v0.44.0 // indirect
	google.golang.org/genproto/googleapis/api v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/grpc v1.84.1 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)
