package dockerstate

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
)

// singleConn is an http.RoundTripper that sends all requests over one connection, and never opens a second one.
// Calls must not overlap.
//
// http.Transport cannot keep a connection reliably. It discards the connection if its writing goroutine has not
// finished 50 ms after the response, which happens on a busy machine.
type singleConn struct {
	dial      func(ctx context.Context, _, _ string) (net.Conn, error)
	conn      net.Conn // nil before the first request
	responses *bufio.Reader
}

// RoundTrip reads the whole response. It returns errSessionEnded if the connection is broken. If the request's context
// ends first, RoundTrip closes the connection and returns the context's error.
func (c *singleConn) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	if c.conn == nil {
		conn, err := c.dial(ctx, "", "")
		if err != nil {
			return nil, err
		}
		c.conn, c.responses = conn, bufio.NewReader(conn)
	}
	stop := context.AfterFunc(ctx, c.CloseIdleConnections)
	response, err := c.exchange(request)
	if !stop() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSessionEnded, err)
	}
	return response, nil
}

func (c *singleConn) exchange(request *http.Request) (*http.Response, error) {
	if err := request.Write(c.conn); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.responses, request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, err
}

// CloseIdleConnections closes the connection permanently. It is called by http.Client.CloseIdleConnections.
func (c *singleConn) CloseIdleConnections() {
	if c.conn != nil {
		_ = c.conn.Close() // No request changes anything, so a failed Close loses nothing.
	}
}
