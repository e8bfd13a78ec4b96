package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// ErrNoNetwork is returned by Query when the zone has no network of that name.
var ErrNoNetwork = errors.New("no such network")

// Client asks the server of this node over its local socket. The agent need not live.
type Client struct {
	// RelayTimeout bounds each exchange of SetRelay and SetRelayTCP.
	RelayTimeout time.Duration

	path string
	http *http.Client
}

// NewClient returns a client of the socket at path. Nothing is opened yet.
func NewClient(path string) *Client { return newClient(path, func() {}) }

// newClient's hung is called when the server has closed a connection.
func newClient(path string, hung func()) *Client {
	return &Client{RelayTimeout: relayTimeout, path: path, http: &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "unix", path)
			return watchedConn{c, hung}, err
		},
	}}}
}

// watchedConn tells of its end. A request whose body is being sent would not notice.
type watchedConn struct {
	net.Conn
	hung func()
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		c.hung()
	}
	return n, err
}

// SocketOf returns where the server's socket is: beside the agent's, whose path is given.
func SocketOf(agent string) string { return strings.TrimSuffix(agent, ".sock") + "-dns.sock" }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func (c *Client) call(ctx context.Context, method, path string, body io.Reader) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://dns"+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusUnprocessableEntity {
		return nil, ErrNoNetwork
	}
	data, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(data))
	}
	return data, err
}

func (c *Client) callJSON(ctx context.Context, method, path string, body io.Reader, to any) error {
	data, err := c.call(ctx, method, path, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

// Status tells about the server.
func (c *Client) Status(ctx context.Context) (out Status, err error) {
	return out, c.callJSON(ctx, http.MethodGet, PathStatus, nil, &out)
}

// ProbeUpstreams has the server probe the host's resolvers, which takes up to 5 s. It returns
// none before the server has forwarded a query.
func (c *Client) ProbeUpstreams(ctx context.Context) (out []Upstream, err error) {
	return out, c.callJSON(ctx, http.MethodPost, PathProbe, nil, &out)
}

// Entries lists all names.
func (c *Client) Entries(ctx context.Context) (out []zone.Entry, err error) {
	return out, c.callJSON(ctx, http.MethodGet, PathNames, nil, &out)
}

// Query asks as a container of a network does. Question and answer are as DNS has them.
func (c *Client) Query(ctx context.Context, network string, question []byte) ([]byte, error) {
	return c.call(ctx, http.MethodPost, PathQuery+"?network="+url.QueryEscape(network), bytes.NewReader(question))
}

// Askers returns this node's running containers that have a name, id, address or else service.
func (c *Client) Askers(ctx context.Context, name string) (out []zone.Asker, err error) {
	return out, c.callJSON(ctx, http.MethodGet, PathAskers+"?name="+url.QueryEscape(name), nil, &out)
}

// QueryAs is Query for one container.
func (c *Client) QueryAs(ctx context.Context, a zone.Asker, question []byte) ([]byte, error) {
	return c.call(ctx, http.MethodPost, PathQuery+"?client="+a.Addr.String(), bytes.NewReader(question))
}

// Stop ends the server; the agent starts another.
func (c *Client) Stop(ctx context.Context) error {
	_, err := c.call(ctx, http.MethodPost, PathStop, nil)
	return err
}

// PeersReply is the server's reply to a monitor.Update.
type PeersReply struct {
	// Process differs between servers. A new one may lack the latest targets.
	Process uint64           `json:"process"`
	Peers   monitor.Snapshot `json:"peers"`
}

// Peers passes an update to the server's peer monitor, and returns its snapshot.
func (c *Client) Peers(ctx context.Context, u monitor.Update) (out PeersReply, err error) {
	body, err := json.Marshal(u)
	if err != nil {
		return out, err
	}
	return out, c.callJSON(ctx, http.MethodPost, PathPeers, bytes.NewReader(body), &out)
}

// Zone reads the server's zone; see PathZone.
func (c *Client) Zone(ctx context.Context, node ipam.NodeID) (out zone.Update, err error) {
	return out, c.callJSON(ctx, http.MethodGet, PathZone+"?node="+string(node), nil, &out)
}

func (c *Client) Succeed(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	_, err = c.call(ctx, http.MethodPost, PathSucceed, strings.NewReader(program))
	return err
}
