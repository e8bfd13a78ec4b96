package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
)

// MaxRequest is how many bytes a message to a handler may have.
const MaxRequest = 1 << 20

// ChunkSize is how many bytes of a stream travel in one message.
const ChunkSize = 64 << 10

// RelayHeader names, on a request that a node passes on, who asked for it there.
const RelayHeader = "Stellar-Relayed-For"

// compressMinBytes is the size from which an answer is compressed. gzip clears 640 KiB of tables for each message, and a
// smaller answer fits into one packet anyway.
const compressMinBytes = 1024

// HandlerOptions are those of every handler: bounded messages, and a panic that
// ends the one request only.
func HandlerOptions(log *slog.Logger) []connect.HandlerOption {
	return []connect.HandlerOption{
		connect.WithReadMaxBytes(MaxRequest),
		connect.WithCompressMinBytes(compressMinBytes),
		connect.WithRecover(func(_ context.Context, spec connect.Spec, _ http.Header, v any) error {
			log.Error("request handler panicked", "procedure", spec.Procedure, "panic", fmt.Sprint(v))
			return Error(api.Errorf(api.CodeInternal, "internal error in %s; see the agent's log", spec.Procedure))
		}),
	}
}

// Refuse answers a request with err, which is from Error, without calling a handler. A client
// that speaks no RPC protocol gets the HTTP status.
func Refuse(w http.ResponseWriter, r *http.Request, err error, status int) {
	if writer := connect.NewErrorWriter(); writer.IsSupported(r) {
		_ = writer.Write(w, r, err) // fails only if the caller has gone
	} else {
		http.Error(w, err.Error(), status)
	}
}
