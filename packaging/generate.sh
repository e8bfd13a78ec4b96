#!/usr/bin/env bash
# Generates the Go code of the .proto files, its conversions to the types of api and ipam, and the BPF programs.
set -euo pipefail
cd "$(dirname "$0")/.."
for program in protoc clang llvm-strip; do
  command -v $program >/dev/null || { echo "generate: $program is missing: make deps" >&2; exit 1; }
done
bin=$PWD/.cache/bin
GOFLAGS= GOBIN=$bin go install google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12
GOFLAGS= GOBIN=$bin go install connectrpc.com/connect/cmd/protoc-gen-connect-go@v1.21.1
GOFLAGS= GOBIN=$bin go install github.com/jmattheis/goverter/cmd/goverter@v1.11.1
GOFLAGS= GOBIN=$bin go install "github.com/cilium/ebpf/cmd/bpf2go@$(go list -m -f '{{.Version}}' github.com/cilium/ebpf)"
export PATH=$bin:$PATH
protoc --go_out=. --go_opt=module=stellar.io/stellar ipam/ipampb/*.proto
protoc -I api --go_out=. --go_opt=module=stellar.io/stellar --connect-go_out=. --connect-go_opt=module=stellar.io/stellar,simple api/stellar/v1/*.proto api/stellar/peer/v1/*.proto
goverter gen ./ipam ./api/internal/wire
(cd internal/linux/fastpath && bpf2go -go-package fastpath -tags linux program program.c -- -Wall -Werror "-I/usr/include/$(uname -m)-linux-gnu")
echo "generate: done"
