package dockerstate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
)

// API is an HTTP client for dockerd's Unix socket. Its requests specify no API version, so dockerd uses its current
// version.
type API struct {
	socket string
	dial   func(ctx context.Context, _, _ string) (net.Conn, error)
	client *http.Client
}

// NewAPI returns a client for the dockerd at a socket. It does not connect until the first request.
func NewAPI(socket string) *API {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &API{socket, dial, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Socket returns the path of dockerd's socket.
func (a *API) Socket() string { return a.socket }

// StatusError is returned when dockerd answers a call with an HTTP status other than 2xx.
type StatusError struct {
	Status  int
	Message string
}

func (e *StatusError) Error() string { return e.Message }

// Get sends a GET request for path, and decodes the JSON response into result. filters is a Docker filter in JSON, or
// "".
func (a *API) Get(ctx context.Context, path, filters string, result any) error {
	return a.stream(ctx, path, filters, func(body *json.Decoder) error { return body.Decode(result) })
}

// Send sends an HTTP request, and discards the response body. If request is not nil, it is sent as the JSON body.
func (a *API) Send(ctx context.Context, method, path string, request any) (err error) {
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	return a.call(ctx, method, path, body, func(*json.Decoder) error { return nil })
}

// stream sends a GET request for path, and calls read with a decoder for the response body.
func (a *API) stream(ctx context.Context, path, filters string, read func(*json.Decoder) error) error {
	if filters != "" {
		path += "?all=1&filters=" + url.QueryEscape(filters)
	}
	return a.call(ctx, http.MethodGet, path, nil, read)
}

func (a *API) call(ctx context.Context, method, path string, body []byte, read func(*json.Decoder) error) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err // Unwrap the error to keep the placeholder URL out of the message.
	}
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // The body is only read, so a failed Close loses nothing.
	answer := json.NewDecoder(resp.Body)
	if resp.StatusCode/100 != 2 {
		var refusal struct{ Message string }
		_ = answer.Decode(&refusal) // If the body contains no message, the error uses the HTTP status.
		return fmt.Errorf("%s %s at %s: %w", method, req.URL.Path, a.socket, &StatusError{resp.StatusCode, cmp.Or(refusal.Message, resp.Status)})
	}
	return read(answer)
}
