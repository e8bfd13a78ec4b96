package rules

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// TestRewrittenPortKeepsChecksum sends datagrams through a rule that rewrites their port, also after nft has saved and
// loaded that rule. A raw socket sends them, so that the receiver verifies their checksums, as it does behind a link
// without checksum offload. A datagram without a checksum, which IPv4 permits, must not get one.
func TestRewrittenPortKeepsChecksum(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft")
	written, loaded := testx.NewNetNS(t), testx.NewNetNS(t)
	keeper := New(written.FD)
	t.Cleanup(keeper.Close)
	rewrite := DestPortRules("port", slices.Concat(Protocol.Is(unix.IPPROTO_UDP), DestPort.Is(be16(53)...)), unix.IPPROTO_UDP, 5353)
	output := Chain{Name: "output", Type: Filter, Hook: Output, Rules: rewrite}
	if err := keeper.Section("one", func() {}, IPv4).Sync([]Table{{Family: IPv4, Chains: []Chain{output}}}, nil); err != nil {
		t.Fatal(err)
	}
	if err := nftsave.Load(loaded, nftsave.Save(t, written)); err != nil {
		t.Fatal(err)
	}
	for name, host := range map[string]*testx.NetNS{"Stellar's rule": written, "the rule as nft has loaded it": loaded} {
		host.Run(t, "ip", "link", "set", "lo", "up")
		if err := host.Do(func() error { return sendToPort53(0xf1a6, 0) }); err != nil { // The checksum also covers the addresses.
			t.Errorf("%s: %v", name, err)
		}
	}
}

// sendToPort53 sends an empty datagram with each checksum from port 4096 to port 53, and waits until it arrives at port
// 5353. It binds that port only once, because a child process of a parallel test may hold a closed socket until its exec.
func sendToPort53(checksums ...uint16) (err error) {
	server, err := net.ListenPacket("udp4", "127.0.0.1:5353")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	client, err := net.Dial("ip4:udp", "127.0.0.1")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	if err := server.SetReadDeadline(time.Now().Add(wait.Timeout)); err != nil {
		return err
	}
	const length = 8
	for _, checksum := range checksums {
		if _, err := client.Write(slices.Concat(be16(4096), be16(53), be16(length), be16(checksum))); err != nil {
			return err
		}
		if _, _, err := server.ReadFrom(make([]byte, 1)); err != nil {
			return fmt.Errorf("checksum %#x: %w", checksum, err)
		}
	}
	return nil
}
