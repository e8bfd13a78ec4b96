package rpc

import (
	"bytes"
	"fmt"
	"io"
	"net/http"

	"connectrpc.com/connect"
)

// HTTPClient wraps an HTTP client so that a truncated error response is reported as a transport error. Without the
// wrapper, the Connect library would discard the read error and guess an error code from the HTTP status. For example,
// it would report a truncated "not found" response as "unimplemented".
type HTTPClient struct {
	Next connect.HTTPClient
	// MaxBytes is the limit that the client passes to connect.WithReadMaxBytes.
	MaxBytes int64
}

// Do sends req. Unless the status is 200, it reads the response's body before it returns.
func (c HTTPClient) Do(req *http.Request) (*http.Response, error) {
	resp, err := c.Next.Do(req)
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, c.MaxBytes+1)) // The extra byte lets Connect detect an oversized body.
	_ = resp.Body.Close()                                            // The body is only read, so a failed Close loses nothing.
	if err != nil {
		return nil, fmt.Errorf("read the response with status %d: %w", resp.StatusCode, err)
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}
