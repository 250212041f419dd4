version: v2
plugins:
  - local: [go, run, google.golang.org/protobuf/cmd/protoc-gen-go] # the version that the program links
    out: proto
    opt: paths=source_relative
  - local: [go, tool, -modfile=internal/tools/go.mod, protoc-gen-go-grpc]
    out: proto
    opt: paths=source_relative
