package integration

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// identity is what every member can read of n.
func (n *node) identity() (id struct {
	ID      ipam.NodeID
	Machine string
}) {
	n.t.Helper()
	data, err := os.ReadFile(filepath.Join(n.dir, "data", "node.json"))
	if err == nil {
		err = json.Unmarshal(data, &id)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return id
}

// pose asks at from's host to join as the member n, with a key of its own.
func (n *node) pose(from, at *node, text string) (peerapi.JoinAnswer, error) {
	return n.poseAs(ipam.VersionOf("test"), from, at, text)
}

// poseAs is pose with the version of a program.
func (n *node) poseAs(version ipam.Version, from, at *node, text string) (peerapi.JoinAnswer, error) {
	n.t.Helper()
	token, err := pki.ParseToken(text)
	if err != nil {
		n.t.Fatal(err)
	}
	who := n.identity()
	id := pki.Identity{Cluster: token.Cluster, Node: who.ID, Name: n.name, Role: pki.RoleServer, Raft: true}
	_, csr, err := pki.NewKeyAndCSR(id)
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait.Timeout)
	defer cancel()
	to, stop := from.tunnel(at.address())
	defer stop()
	hc := peer.JoinClient(token, to)
	defer hc.CloseIdleConnections()
	return peerapi.NewClient(hc, "https://"+to, at.name).Join(ctx, peerapi.JoinRequest{
		TokenID: token.ID, Secret: [16]byte(token.Secret.Bytes()), CSR: csr, Node: who.ID, Name: n.name, MachineID: who.Machine,
		Address: n.address(), Version: string(version), Mode: ipam.ModeBridge, Time: time.Now(),
	})
}

// tunnel is a port of this machine's loopback that leads to an address as n's host reaches
// it.
func (n *node) tunnel(address string) (at string, stop func()) {
	n.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.t.Fatal(err)
	}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			var out net.Conn
			if err := n.host.Do(func() (err error) {
				out, err = net.Dial("tcp", address)
				return err
			}); err != nil {
				_ = in.Close()
				continue
			}
			pass := func(to, from net.Conn) {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			}
			go pass(in, out)
			go pass(out, in)
		}
	}()
	return l.Addr().String(), func() { _ = l.Close() }
}
