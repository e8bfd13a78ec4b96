package rpc

import (
	"context"

	"connectrpc.com/connect"
)

// Call calls method with the request and converts the result. A handler passes a method of its backend and an encoder,
// and a client passes an RPC and a decoder.
func Call[Request, Result, Out any](ctx context.Context, method func(context.Context, Request) (Result, error), request Request, convert func(Result) Out) (out Out, _ error) {
	result, err := method(ctx, request)
	if err != nil {
		return out, err
	}
	return convert(result), nil
}

// ConvertErrors returns an option for a handler or a client that passes the error of each unary call through convert.
// It does not apply to streams.
func ConvertErrors(convert func(context.Context, error) error) connect.Option {
	return connect.WithInterceptors(connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
			response, err := next(ctx, request)
			if err != nil {
				return nil, convert(ctx, err)
			}
			return response, nil
		}
	}))
}
