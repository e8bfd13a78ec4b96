// Package client calls an agent over its local socket. Every error it returns
// is, or wraps, an *api.Error: with the agent's code and hint, with
// api.CodeUnreachable when no agent answers, api.CodeDenied when the kernel or
// the agent refuses the caller, api.CodeTimeout when the context's deadline has
// passed. context.Canceled is passed through.
package client

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/api/stellar/v1/stellarv1connect"
)

const (
	dialTimeout = 3 * time.Second
	maxResponse = 64 << 20 // bytes; thousands of endpoints stay far below
)

// Client calls one agent. It is safe for concurrent use and connects with the
// first call.
type Client struct {
	name, hint string // of the agent, for errors
	close      func()
	// linearizable: reads of the replicated state ask for everything that was
	// committed before.
	linearizable bool

	agent        stellarv1connect.AgentClient
	cluster      stellarv1connect.ClusterClient
	endpoints    stellarv1connect.EndpointsClient
	attachments  stellarv1connect.AttachmentsClient
	nodes        stellarv1connect.NodesClient
	ipam         stellarv1connect.IpamClient
	check        stellarv1connect.CheckerClient
	routes       stellarv1connect.RoutesClient
	raft         stellarv1connect.RaftClient
	debug        stellarv1connect.DebugClient
	connectivity stellarv1connect.ConnectivityClient
	trace        stellarv1connect.TraceClient
	clients      stellarv1connect.ClientsClient
	networks     stellarv1connect.NetworksClient
	docker       stellarv1connect.DockerClient
	backups      stellarv1connect.BackupsClient
	ports        stellarv1connect.PortsClient
	services     stellarv1connect.ServicesClient
}

// New returns a client for the agent at address. It does not connect yet.
func New(address string) (*Client, error) {
	path, err := api.SocketPath(address)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	t := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, "unix", path)
			if err != nil {
				return nil, &dialError{path: path, err: err}
			}
			return c, nil
		},
		DisableCompression: true,
	}
	const base = "http://stellar" // the host means nothing on a socket
	// On a socket, compression only costs time.
	c := newClient(&http.Client{Transport: t}, base, connect.WithAcceptCompression("gzip", nil, nil))
	c.name, c.hint, c.close = "the agent", hintRunning(), t.CloseIdleConnections
	return c, nil
}

// newClient passes the error of each unary call through fail. Methods that use streams call fail themselves.
func newClient(hc connect.HTTPClient, base string, opts ...connect.ClientOption) *Client {
	c := new(Client)
	opts = append(opts, connect.WithReadMaxBytes(maxResponse), rpc.ConvertErrors(c.fail))
	hc = rpc.HTTPClient{Next: hc, MaxBytes: maxResponse}
	*c = Client{
		close:        func() {},
		agent:        stellarv1connect.NewAgentClient(hc, base, opts...),
		cluster:      stellarv1connect.NewClusterClient(hc, base, opts...),
		endpoints:    stellarv1connect.NewEndpointsClient(hc, base, opts...),
		attachments:  stellarv1connect.NewAttachmentsClient(hc, base, opts...),
		nodes:        stellarv1connect.NewNodesClient(hc, base, opts...),
		ipam:         stellarv1connect.NewIpamClient(hc, base, opts...),
		check:        stellarv1connect.NewCheckerClient(hc, base, opts...),
		routes:       stellarv1connect.NewRoutesClient(hc, base, opts...),
		raft:         stellarv1connect.NewRaftClient(hc, base, opts...),
		debug:        stellarv1connect.NewDebugClient(hc, base, opts...),
		connectivity: stellarv1connect.NewConnectivityClient(hc, base, opts...),
		trace:        stellarv1connect.NewTraceClient(hc, base, opts...),
		clients:      stellarv1connect.NewClientsClient(hc, base, opts...),
		networks:     stellarv1connect.NewNetworksClient(hc, base, opts...),
		docker:       stellarv1connect.NewDockerClient(hc, base, opts...),
		ports:        stellarv1connect.NewPortsClient(hc, base, opts...),
		services:     stellarv1connect.NewServicesClient(hc, base, opts...),
		backups:      stellarv1connect.NewBackupsClient(hc, base, opts...),
	}
	return c
}

// Linearizable returns a client, for the same connections, whose reads of nodes,
// subnets and addresses have everything that was committed before they were
// asked; without a leader they fail with api.CodeNoLeader.
func (c *Client) Linearizable() *Client {
	l := *c
	l.linearizable = true
	return &l
}

// Relay is how a node passes a request of its operator on to another node.
type Relay struct {
	HTTP *http.Client // of the node-to-node port
	Base string       // URL that HTTP reaches the node at
	Name string       // of the node, for errors
	For  string       // who asked (server.Origin), for that node's audit log
}

// NewRelay returns a client for another node. Its Close does nothing.
func NewRelay(r Relay) *Client {
	c := newClient(relayDoer(r), r.Base)
	c.name, c.hint = "node "+r.Name, "`stellar node ls` shows which nodes answer"
	return c
}

type relayDoer Relay

// Do sends a request that says for whom it is.
func (r relayDoer) Do(req *http.Request) (*http.Response, error) {
	req.Header.Set(rpc.RelayHeader, r.For)
	return r.HTTP.Do(req)
}

// Close drops idle connections.
func (c *Client) Close() { c.close() }

// receive makes a server-streaming call and passes each message to do, until the stream ends or
// do fails. The error of do is returned as it is.
func receive[Req, Resp any](ctx context.Context, c *Client, call func(context.Context, *Req) (*connect.ServerStreamForClient[Resp], error), req *Req, do func(*Resp) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := call(ctx, req)
	if err != nil {
		return c.fail(ctx, err)
	}
	defer func() { _ = stream.Close() }() // stream.Err has the call's error
	for stream.Receive() {
		if err := do(stream.Msg()); err != nil {
			cancel() // else Close would wait for the stream's end
			return err
		}
	}
	return c.fail(ctx, stream.Err())
}

// Status judges the node.
func (c *Client) Status(ctx context.Context) (api.StatusReport, error) {
	return rpc.Call(ctx, c.agent.Status, &stellarv1.StatusRequest{}, wire.ToStatus)
}

// Version returns what the agent was built from.
func (c *Client) Version(ctx context.Context) (api.VersionInfo, error) {
	return rpc.Call(ctx, c.agent.Version, &stellarv1.VersionRequest{}, wire.ToVersion)
}

// Events calls each for every event that q asks for. With q.Follow it returns
// when ctx ends (its error), when the agent stops (api.CodeUnreachable) or with
// the error of each.
func (c *Client) Events(ctx context.Context, q api.EventQuery, each func(api.Event) error) error {
	return receive(ctx, c, c.agent.Events, wire.FromEventQuery(q), func(m *stellarv1.EventsResponse) error {
		return each(wire.ToEvent(m))
	})
}

// InitCluster makes a new cluster.
func (c *Client) InitCluster(ctx context.Context, s api.ClusterSpec) (api.Cluster, error) {
	return rpc.Call(ctx, c.agent.ClusterInit, wire.FromClusterSpec(s), wire.ToCluster)
}

// Endpoints lists the endpoints of the node, of one containerd namespace or, if
// that is empty, of all.
func (c *Client) Endpoints(ctx context.Context, namespace string) ([]api.Endpoint, error) {
	m, err := c.endpoints.List(ctx, &stellarv1.EndpointsListRequest{Namespace: namespace})
	return wire.Each(m.GetEndpoints(), wire.ToEndpoint), err
}

// AllEndpoints returns the endpoints of every node, and the nodes that did not answer.
func (c *Client) AllEndpoints(ctx context.Context, namespace string) ([]api.Endpoint, []api.SilentNode, error) {
	m, err := c.endpoints.List(ctx, &stellarv1.EndpointsListRequest{Namespace: namespace, AllNodes: true})
	return wire.Each(m.GetEndpoints(), wire.ToEndpoint), wire.Each(m.GetSilent(), wire.ToSilent), err
}

// Endpoint returns all about one endpoint.
func (c *Client) Endpoint(ctx context.Context, ref api.EndpointRef) (api.EndpointDetail, error) {
	m, err := c.endpoints.Inspect(ctx, &stellarv1.EndpointsInspectRequest{Ref: wire.FromRef(ref)})
	return wire.ToDetail(m.GetEndpoint()), err
}

// RepairEndpoint makes the agent look at one endpoint now.
func (c *Client) RepairEndpoint(ctx context.Context, ref api.EndpointRef) (api.Repair, error) {
	return rpc.Call(ctx, c.endpoints.Repair, &stellarv1.EndpointsRepairRequest{Ref: wire.FromRef(ref)}, wire.ToRepair)
}

// Nodes lists the members of the cluster.
func (c *Client) Nodes(ctx context.Context) ([]api.Node, error) {
	m, err := c.nodes.List(ctx, &stellarv1.NodesListRequest{Linearizable: c.linearizable})
	return wire.Each(m.GetNodes(), wire.ToNode), err
}

// Node returns one member by name, id or beginning of its id.
func (c *Client) Node(ctx context.Context, name string) (api.Node, error) {
	m, err := c.nodes.Inspect(ctx, &stellarv1.NodesInspectRequest{Node: name, Linearizable: c.linearizable})
	return wire.ToNode(m.GetNode()), err
}

// Routes lists the routes that Stellar keeps on the node.
func (c *Client) Routes(ctx context.Context) ([]api.Route, error) {
	m, err := c.routes.List(ctx, &stellarv1.RoutesListRequest{})
	return wire.Each(m.GetRoutes(), wire.ToRoute), err
}

// Subnets lists the subnets of all networks.
func (c *Client) Subnets(ctx context.Context) ([]api.Subnet, error) {
	m, err := c.ipam.ListSubnets(ctx, &stellarv1.IpamListSubnetsRequest{Linearizable: c.linearizable})
	return wire.Each(m.GetSubnets(), wire.ToSubnet), err
}

// Address returns everything about one address.
func (c *Client) Address(ctx context.Context, a netip.Addr) (api.Address, error) {
	m, err := c.ipam.Show(ctx, &stellarv1.IpamShowRequest{Address: a.String(), Linearizable: c.linearizable})
	return wire.ToAddress(m.GetAddress()), err
}

// Reserve keeps a block from being handed out.
func (c *Client) Reserve(ctx context.Context, r api.Reservation) error {
	_, err := c.ipam.Reserve(ctx, &stellarv1.IpamReserveRequest{Target: r.Prefix.String(), Reason: r.Reason})
	return err
}

// Release lets go of a reservation or a lease and says which it was.
func (c *Client) Release(ctx context.Context, r api.Release) (string, error) {
	m, err := c.ipam.Release(ctx, &stellarv1.IpamReleaseRequest{Target: r.Prefix.String(), Owner: wire.FromOwner(r.Owner)})
	return m.GetReleased(), err
}

// CheckIpam compares leases, journal, kernel and containerd: of the answering node
// alone, or of every node of its cluster.
func (c *Client) CheckIpam(ctx context.Context, thisNode bool) (api.IpamReport, error) {
	return rpc.Call(ctx, c.ipam.Check, &stellarv1.IpamCheckRequest{ThisNode: thisNode}, wire.ToReport)
}

// dialError tells a failed connection from a failed call.
type dialError struct {
	path string
	err  error
}

func (e *dialError) Error() string { return fmt.Sprintf("connect to %s: %v", e.path, e.err) }
func (e *dialError) Unwrap() error { return e.err }
