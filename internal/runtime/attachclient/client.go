// Package attachclient calls the agent's attachment service for the programs that
// a container waits for: the CNI plugins and the wrapper of the OCI runtime. It
// does what api/client does for everything else, but without Connect and the generated
// messages: those programs run once per container, and it is their start that
// counts. On the wire it is Connect's unary protocol, JSON in one POST.
//
// Every error is an *api.Error: the agent's own code and hint, or
// api.CodeUnreachable, api.CodeDenied and api.CodeTimeout for the way to it.
// A context that was cancelled gives context.Canceled.
package attachclient

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"stellar.io/stellar/api"
)

const (
	service     = "http://stellar/stellar.v1.Attachments/"
	maxHeader   = 64 << 10 // bytes of a response's header
	maxResponse = 4 << 20  // bytes; thousands of collected attachments stay far below
)

// Client calls one agent. It is safe for concurrent use; each call makes a
// connection of its own. Make it with New.
type Client struct {
	path string
	err  error // what is wrong with the address; every call returns it
}

// New returns a client for the agent at an address like
// unix:///run/stellar/stellar.sock. It does not connect: a wrong address is the
// api.CodeInvalid of each call.
func New(address string) *Client {
	path, err := api.SocketPath(address)
	return &Client{path: path, err: err}
}

// Add is CNI's ADD.
func (c *Client) Add(ctx context.Context, s api.AttachmentSpec) (api.AttachmentResult, error) {
	var out addResponse
	if err := c.call(ctx, "Add", fromSpec(s), &out); err != nil {
		return api.AttachmentResult{}, err
	}
	return out.result()
}

// Del is CNI's DEL. It reports whether there was anything to take away.
func (c *Client) Del(ctx context.Context, a api.Attachment) (found bool, err error) {
	var out delResponse
	err = c.call(ctx, "Del", delRequest{Attachment: fromAttachment(a), IPAMOnly: a.IPAMOnly}, &out)
	return out.Found, err
}

// Check is CNI's CHECK: nil when everything is as Add left it.
func (c *Client) Check(ctx context.Context, k api.AttachmentCheck) error {
	return c.call(ctx, "Check", checkRequest{
		Attachment: fromAttachment(k.Attachment), IPAMOnly: k.IPAMOnly, Address: k.Address, MAC: k.MAC, IPv6Address: k.IPv6Address,
	}, &struct{}{})
}

// Ready is CNI's STATUS: nil when an Add would be served.
func (c *Client) Ready(ctx context.Context) error {
	return c.call(ctx, "Ready", struct{}{}, &struct{}{})
}

// Collect is CNI's GC: it ends the attachments of a CNI network that are not
// among the valid ones and returns what they were.
func (c *Client) Collect(ctx context.Context, network string, ipamOnly bool, valid []api.Attachment) ([]string, error) {
	in := collectRequest{Network: network, IPAMOnly: ipamOnly}
	for _, a := range valid {
		in.Valid = append(in.Valid, fromAttachment(a))
	}
	var out collectResponse
	err := c.call(ctx, "Collect", in, &out)
	return out.Collected, err
}

// Asked tells what a container's trusted labels and annotations ask for.
func (c *Client) Asked(ctx context.Context, r api.ContainerRef) (api.Asked, error) {
	var out askedResponse
	err := c.call(ctx, "Asked", askedRequest{Namespace: r.Namespace, Container: r.Container}, &out)
	return api.Asked{Wanted: out.Wanted, Strict: out.Strict, Rejected: out.Rejected}, err
}

// Await waits for the network of the container whose init process is pid.
func (c *Client) Await(ctx context.Context, r api.ContainerRef, pid int) (api.Awaited, error) {
	var out awaitResponse
	err := c.call(ctx, "Await", awaitRequest{Namespace: r.Namespace, Container: r.Container, PID: uint32(pid)}, &out)
	if err != nil {
		return api.Awaited{}, err
	}
	return api.Awaited{Wanted: out.Wanted, Address: out.Address, Ifname: out.Ifname, Ready: out.Ready}, nil
}

// call does one request.
func (c *Client) call(ctx context.Context, method string, in, out any) error {
	if c.err != nil {
		return c.err
	}
	req, err := newRequest(ctx, method, in)
	if err != nil {
		return api.Errorf(api.CodeInternal, "%w", err)
	}
	// Unlike an http.Client, a transport follows no redirect.
	transport := &http.Transport{DialContext: c.dial, DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeader}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return c.fail(ctx, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	switch {
	case err != nil:
		return c.fail(ctx, err)
	case len(body) > maxResponse:
		return api.Errorf(api.CodeInternal, "the agent's answer is longer than %d bytes", maxResponse)
	case resp.StatusCode != http.StatusOK:
		return refusal(resp.Status, body)
	}
	if err := json.Unmarshal(body, out); err != nil {
		return strange(err, body)
	}
	return nil
}

// newRequest returns a request in Connect's unary protocol. The agent is told a deadline that is a little earlier than
// ctx's, so that the agent's own error arrives before the client gives up.
func newRequest(ctx context.Context, method string, in any) (*http.Request, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, service+method, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Connect-Protocol-Version", "1")
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		ms := (left - min(left/10, 100*time.Millisecond)).Milliseconds()
		req.Header.Set("Connect-Timeout-Ms", strconv.FormatInt(max(ms, 1), 10))
	}
	return req, nil
}

// dial connects to the agent's socket. Its error is a *dialError.
func (c *Client) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", c.path)
	if err != nil {
		return nil, &dialError{path: c.path, err: err}
	}
	return conn, nil
}
