package external

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// pinger pings one address from the client container. All its requests belong to one conntrack entry, as those of a
// monitor do.
type pinger struct {
	b      *bed
	socket *ping.Socket
	target netip.Addr
}

func (b *bed) newPinger(target netip.Addr) pinger {
	p := pinger{b: b, target: target}
	b.must(b.client.Do(func() (err error) {
		p.socket, err = ping.OpenFor(target, false)
		return err
	}))
	b.t.Cleanup(func() { b.must(p.socket.Close()) })
	return p
}

// ping sends one request, and returns an error unless it is answered.
func (p pinger) ping(ctx context.Context) error {
	options := ping.Options{Target: p.target, Count: 1, Interval: time.Second, Wait: time.Second, Size: 56}
	return p.socket.Run(ctx, options, func(r ping.Result) error {
		if !r.OK() {
			return errors.New(r.Problem)
		}
		return nil
	})
}

func (p pinger) wantReply(what string) {
	p.b.t.Helper()
	wait.Until(p.b.t, what+" answers pings", func() error { return p.ping(p.b.t.Context()) })
}

func (p pinger) wantNoReply(what string) {
	p.b.t.Helper()
	if p.ping(p.b.t.Context()) == nil {
		p.b.t.Errorf("%s answers pings", what)
	}
}

func TestOnlyTheTargetAnswersPings(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.newPinger(b.add("assistant host default 8123")).wantReply("the host")
		monitor := b.newPinger(b.add("nas 192.168.1.50 default 80"))
		monitor.wantReply("the device")

		b.device.Run(b.t, "ip", "address", "flush", "dev", "eth0")
		monitor.wantNoReply("an absent device")

		b.device.Run(b.t, "ip", "address", "add", "192.168.1.51/24", "dev", "eth0")
		b.add("nas 192.168.1.51 default 80")
		monitor.wantReply("the device at its new address")

		b.changeView(func(v *View) { v.Networks[0].Internal = true })
		b.wantProblem("nas", "is internal")
		monitor.wantNoReply("a closed service")

		b.changeView(func(v *View) { v.Networks[0].Internal = false })
		monitor.wantReply("a reopened service")
	})
}

// TestPingOpensNothingElse sends the other kinds of ICMP messages to a service.
func TestPingOpensNothingElse(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft")
	onHost(t, func(b *bed) {
		b.device.Run(b.t, "nft", `table ip own { chain input { type filter hook input priority 0;
			ip daddr 192.168.1.50 icmp type echo-request accept; meta l4proto icmp counter; }; }`)
		nas := b.add("nas 192.168.1.50 default 80")
		const echoReply, redirect, routerAdvertisement, timestamp, information, addressMask = 0, 5, 9, 13, 15, 17
		for _, icmpType := range []byte{echoReply, redirect, routerAdvertisement, timestamp, information, addressMask} {
			b.sendICMP(nas, icmpType)
		}
		b.newPinger(nas).wantReply("the device") // The earlier messages have taken the same path.
		if got := b.device.Run(b.t, "nft", "list", "table", "ip", "own"); !strings.Contains(got, "counter packets 0 ") {
			b.t.Errorf("the device has received other ICMP messages than pings:\n%s", got)
		}
	})
}

// sendICMP sends an empty message of a type from the client container.
func (b *bed) sendICMP(to netip.Addr, icmpType byte) {
	message := make([]byte, 20)
	message[0] = icmpType
	binary.BigEndian.PutUint16(message[2:], ping.Checksum(message))
	b.must(b.client.Do(func() error {
		conn, err := net.Dial("ip4:icmp", to.String())
		if err != nil {
			return err
		}
		_, err = conn.Write(message)
		return errors.Join(err, conn.Close())
	}))
}
