package integration

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// firstPackets fails the test unless the first packet of each new container reaches every node of
// the network staging.
func firstPackets(t *testing.T, nodes []*node, newcomers int) {
	t.Helper()
	var heard atomic.Int64
	to := make([]net.Addr, len(nodes))
	for i, n := range nodes {
		at, ns := n.inStaging("server-" + n.name)
		to[i] = &net.UDPAddr{IP: at.Address.Addr().AsSlice(), Port: 9000}
		l := listenUDP(t, ns, ":9000")
		go func() {
			for b := make([]byte, 1); ; heard.Add(1) {
				if _, _, err := l.ReadFrom(b); err != nil {
					return
				}
			}
		}()
	}
	for i := range newcomers {
		_, ns := nodes[i%len(nodes)].inStaging(fmt.Sprint("new", i))
		l := listenUDP(t, ns, ":0")
		for _, at := range to {
			if _, err := l.WriteTo([]byte{1}, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	sent := int64(newcomers * len(nodes))
	for end := time.Now().Add(wait.Timeout); heard.Load() < sent && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	if n := heard.Load(); n != sent {
		t.Errorf("%d of %d first packets have arrived", n, sent)
	}
}

// inStaging has the node attach a new network namespace to the network staging. No other node may
// have the same id.
func (n *node) inStaging(id string) (got api.AttachmentResult, ns *testx.NetNS) {
	n.t.Helper()
	ns = testx.NewNetNS(n.t)
	a := api.Attachment{Network: "stellar", ContainerID: id, Ifname: "eth0", NetNS: ns.Path}
	if err := n.ask(func(ctx context.Context, c *client.Client) (err error) {
		got, err = c.AddAttachment(ctx, api.AttachmentSpec{Attachment: a, StellarNetwork: "staging"})
		return err
	}); err != nil {
		n.t.Fatalf("%v\n%s", err, n.tail())
	}
	return got, ns
}

// listenUDP listens in a namespace until the test ends.
func listenUDP(t *testing.T, ns *testx.NetNS, at string) (l net.PacketConn) {
	t.Helper()
	if err := ns.Do(func() (err error) { l, err = net.ListenPacket("udp4", at); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}
