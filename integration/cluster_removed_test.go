package integration

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/testx/caller"
	"stellar.io/stellar/internal/testx/wait"
)

// hold is what a machine has open to a node.
type hold struct {
	at      *node
	line    *caller.Line // for requests
	streams []net.Conn   // for Raft, and as a follower
	events  chan error   // filled when a running answer has ended
}

// connect opens a connection from n's machine to another node, with the certificate of n.
func (n *node) connect(to *node, protocol string) (c net.Conn, err error) {
	dir := filepath.Join(n.dir, "data", "tls")
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"))
	if err != nil {
		return nil, err
	}
	if e := n.host.Do(func() error {
		c, err = caller.Open(to.address(), protocol, &cert, 1)
		return nil
	}); e != nil {
		return nil, e
	}
	return c, err
}

// makeToken makes a join token over the line, as any server may.
func (h hold) makeToken(ctx context.Context) (api.NewToken, error) {
	return client.NewRelay(client.Relay{HTTP: h.line.HTTP, Base: "http://node", Name: h.at.name}).
		CreateToken(ctx, api.TokenSpec{Role: api.RoleServer, TTL: time.Hour})
}

// readState reads the whole state over the line.
func (h hold) readState(ctx context.Context) error {
	r, err := peerapi.NewClient(h.line.HTTP, "http://node", h.at.name).FetchState(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	return err
}

// take opens everything that a server can have open to another.
func (n *node) take(to *node) hold {
	n.t.Helper()
	h := hold{at: to, events: make(chan error, 1)}
	for _, protocol := range []string{"stellar-api/1", "stellar-raft/1", "stellar-follow/1"} {
		c, err := n.connect(to, protocol)
		if err != nil {
			n.t.Fatalf("%s to %s: %v", protocol, to.name, err)
		}
		n.t.Cleanup(func() { c.Close() })
		if protocol == "stellar-api/1" {
			h.line = caller.NewLine(c)
		} else {
			h.streams = append(h.streams, c)
		}
	}
	go func() {
		h.events <- client.NewRelay(client.Relay{HTTP: h.line.HTTP, Base: "http://node", Name: to.name}).
			Events(context.Background(), api.EventQuery{Follow: true}, func(api.Event) error { return nil })
	}()
	return h
}

// TestRemovedServerIsOut: whoever has a server's certificate, and connections from before,
// gets nothing from any member once it was removed: no token, no state, no ear for Raft.
// The tokens that it has made before are worth nothing.
func TestRemovedServerIsOut(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 4)
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	d.cli("cluster", "leave", "-y")
	awaitVoters(t, nodes[:3])
	_ = c.stopAgent(syscall.SIGKILL)                                 // from here on its machine does as it likes
	ctx, cancel := context.WithTimeout(t.Context(), 10*wait.Timeout) // its expiry must not pass for a refusal
	defer cancel()
	var holds []hold
	var token api.NewToken
	for _, n := range []*node{a, b} {
		h := c.take(n)
		var err error
		if token, err = h.makeToken(ctx); err != nil {
			t.Fatalf("a server makes no token at %s: %v", n.name, err)
		}
		if err := h.readState(ctx); err != nil {
			t.Fatalf("a server does not read the state of %s: %v", n.name, err)
		}
		holds = append(holds, h)
	}

	var removal api.Removal
	if err := json.Unmarshal([]byte(a.cli("node", "rm", "-y", "--force", "c", "-o", "json")), &removal); err != nil {
		t.Fatal(err)
	}
	for _, h := range holds {
		select {
		case err := <-h.events:
			t.Logf("events of %s ended: %v", h.at.name, err)
		case <-time.After(wait.Timeout):
			t.Errorf("%s still sends its events to a removed server", h.at.name)
		}
		for i, s := range h.streams {
			if !caller.Ended(s, wait.Timeout) {
				t.Errorf("stream %d of a removed server to %s is still open", i, h.at.name)
			}
		}
	}
	for _, h := range holds {
		if _, err := h.makeToken(ctx); err == nil {
			t.Errorf("a removed server has made a token at %s", h.at.name)
		}
		if h.readState(ctx) == nil {
			t.Errorf("a removed server has read the state of %s", h.at.name)
		}
		for _, protocol := range []string{"stellar-api/1", "stellar-raft/1", "stellar-follow/1"} {
			if refused, ok := errors.AsType[*caller.RefusedError](c.refusal(h.at, protocol)); !ok || !strings.Contains(refused.Reason, "removed") {
				t.Errorf("%s to %s after the removal: %v", protocol, h.at.name, refused)
			}
		}
	}
	if text := fmt.Sprint(removal.Warnings); !strings.Contains(text, "CA") || !strings.Contains(text, token.ID) {
		t.Errorf("the operator is not told what c can know: %s", text)
	}
	_ = d.stopAgent(syscall.SIGTERM)
	d.wipe()
	d.startAgent()
	if out, err := d.tryJoin(b, token.Secret.Reveal()); err == nil || !strings.Contains(err.Error(), "revoked") {
		t.Errorf("joined with a token that a removed server has made: %v %s", err, out)
	}
	d.join(b, b.token())
	sameState(t, []*node{a, b, d})
}

// refusal is why a node does not accept a connection of n's machine, nil if it does.
func (n *node) refusal(at *node, protocol string) error {
	c, err := n.connect(at, protocol)
	if err == nil {
		c.Close()
	}
	return err
}
