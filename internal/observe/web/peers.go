package web

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
)

const (
	// peerInterval is the minimum time between two requests to the same node. It is just below the page's polling
	// interval of 5 seconds.
	peerInterval = 4 * time.Second
	// maxPeerRequests bounds the requests in flight. In a larger cluster the nodes take turns.
	maxPeerRequests = 64
	// peerWait is how long a page request waits for the other nodes. Later replies appear at the page's next poll.
	peerWait = 700 * time.Millisecond
	// peerTimeout is the timeout of a request to another node.
	peerTimeout = 5 * time.Second
	// peerMaxAge is how long a cached reply stays valid. Querying all nodes of a 4,096-node cluster takes about half this time.
	peerMaxAge = 10 * time.Minute
)

// peerCache caches the other nodes' endpoints, including fields that Raft does not replicate, such as published ports.
// It sends requests only when get is called, and never blocks a caller for longer than peerWait. It is safe for
// concurrent use.
type peerCache struct {
	fetch func(ctx context.Context, nodeID string) ([]api.Endpoint, error)
	tasks sync.WaitGroup

	mu       sync.Mutex       // guards the fields below and the contents of each peer
	peers    map[string]*peer // by node id
	inFlight int
	stopped  bool
}

type peer struct {
	peerReply
	requested time.Time
	cancel    context.CancelFunc // cancels the request in flight; nil if there is no request
}

// peerReply is the outcome of the last request to a node. It is zero until the first request completes.
type peerReply struct {
	endpoints []api.Endpoint
	problem   string // why the node has not replied
	received  time.Time
}

// get returns the latest reply from each other node, keyed by node name. It skips routers and removed nodes, which have
// no containers.
func (c *peerCache) get(ctx context.Context, nodes []api.Node) map[string]peerReply {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n api.Node) bool {
		return n.Self || n.Role == api.RoleRouter || n.Status == api.NodeRemoved
	})
	wait, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	for _, done := range c.refresh(ctx, nodes) {
		select {
		case <-done:
		case <-wait.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	replies := make(map[string]peerReply, len(nodes))
	for _, n := range nodes {
		var reply peerReply
		p := c.peers[n.ID]
		if n.Status == api.NodeLost {
			reply.problem = "the node is lost"
		} else if p != nil && time.Since(p.received) < peerMaxAge {
			reply = p.peerReply
		}
		replies[n.Name] = reply
	}
	return replies
}

// refresh starts the requests that are due, beginning with the least recently queried node. It returns a completion
// channel for each request, except for nodes whose previous request failed.
func (c *peerCache) refresh(ctx context.Context, nodes []api.Node) (pending []<-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current := make(map[string]*peer, len(nodes))
	for _, n := range nodes {
		if n.Status == api.NodeLost {
			continue
		}
		current[n.ID] = c.peers[n.ID]
		if current[n.ID] == nil {
			current[n.ID] = &peer{}
		}
	}
	for id, p := range c.peers {
		if current[id] == nil && p.cancel != nil {
			p.cancel()
		}
	}
	c.peers = current
	oldestFirst := func(a, b string) int { return current[a].requested.Compare(current[b].requested) }
	for _, id := range slices.SortedFunc(maps.Keys(current), oldestFirst) {
		p := current[id]
		if c.stopped || c.inFlight == maxPeerRequests || time.Since(p.requested) < peerInterval {
			break
		}
		if p.cancel != nil {
			continue
		}
		done := c.start(ctx, id, p)
		if p.problem == "" {
			pending = append(pending, done)
		}
	}
	return pending
}

// start queries a node in the background. The query continues after the browser's request has ended. The caller holds c.mu.
func (c *peerCache) start(ctx context.Context, id string, p *peer) <-chan struct{} {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peerTimeout)
	p.requested, p.cancel = time.Now(), cancel
	c.inFlight++
	done := make(chan struct{})
	c.tasks.Go(func() {
		defer close(done)
		defer cancel()
		endpoints, err := c.fetch(ctx, id)
		reply := peerReply{endpoints: endpoints, received: time.Now()}
		if err != nil {
			reply.endpoints, reply.problem = nil, err.Error()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		p.peerReply, p.cancel = reply, nil
		c.inFlight--
	})
	return done
}

// stop cancels the requests in flight, waits for them, and prevents new requests.
func (c *peerCache) stop() {
	c.mu.Lock()
	c.stopped = true
	for _, p := range c.peers {
		if p.cancel != nil {
			p.cancel()
		}
	}
	c.mu.Unlock()
	c.tasks.Wait()
}

// maxSilentListed bounds coverage.Silent.
const maxSilentListed = 10

// coverage tells the web UI how complete the list of endpoints is. Each node is asked for details about its own
// endpoints, and coverage counts the nodes that have not replied. For those nodes, the UI shows only what Raft
// replicates.
type coverage struct {
	Silent      []api.SilentNode `json:"silent"` // up to maxSilentListed nodes, sorted by name
	SilentCount int              `json:"silentCount"`
	Pending     int              `json:"pending"` // nodes whose first reply is outstanding
}

// endpointView holds all endpoints of the cluster, with the details that their nodes have reported.
type endpointView struct {
	rows []api.Endpoint
	down map[string]bool // by node name
	self string          // this node's name
	coverage
}

// mergeEndpoints adds the details from each node's reply to the replicated endpoints. The replicated state decides
// which leases exist, because a reply may be outdated. Endpoints without a lease come only from the replies.
func mergeEndpoints(replicated []api.Endpoint, replies map[string]peerReply) endpointView {
	type key struct {
		node, namespace, container string
		address                    netip.Addr
	}
	v := endpointView{rows: slices.Clone(replicated), down: map[string]bool{}, coverage: coverage{Silent: []api.SilentNode{}}}
	index := make(map[key]int, len(replicated))
	for i, e := range replicated {
		index[key{e.Node, e.Namespace, e.Container, e.Address}] = i
	}
	for _, node := range slices.SortedFunc(maps.Keys(replies), natural) {
		reply := replies[node]
		switch {
		case reply.problem != "":
			v.SilentCount++
			if v.SilentCount <= maxSilentListed {
				v.Silent = append(v.Silent, api.SilentNode{Node: node, Error: reply.problem})
			}
		case reply.received.IsZero():
			v.Pending++
		}
		for _, e := range reply.endpoints {
			e.Node = node // A node may report only its own endpoints.
			if i, ok := index[key{node, e.Namespace, e.Container, e.Address}]; ok {
				v.rows[i] = e
			} else if e.State != api.StateAttached && e.State != api.StateBound {
				v.rows = append(v.rows, e)
			}
		}
	}
	return v
}
