package handshake

import (
	"bytes"
	"context"
	"crypto/ecdh"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// sample is an initiation that wireguard-go has sent from the private key caller to the private key responder.
const sample = "01000000b52b1cb575645b2a8eab324e3e00a7ca427657e6a4525516c229d73810ed574309d7292e8aecaf8e4c242a7fd56be276dc9ac302" +
	"fdef927310dbc13e295594a2a84dbe678ed008117a40e1109d62e8276cb899c55b3a245be6e9106880c3b24fd426787915290ccf279efae41a9e8322" +
	"3e1c85ce5f4b167c7286bb3b355a7d4300000000000000000000000000000000"

const caller, responder, stranger = 0x48, 0x50, 0x58 // Each private key repeats one byte.

func privateKey(t *testing.T, b byte) *ecdh.PrivateKey {
	t.Helper()
	key, err := ecdh.X25519().NewPrivateKey(bytes.Repeat([]byte{b}, len(Key{})))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func publicKey(t *testing.T, b byte) Key { return Key(privateKey(t, b).PublicKey().Bytes()) }

func sampleMessage(t *testing.T) []byte {
	t.Helper()
	message, err := hex.DecodeString(sample)
	if err != nil {
		t.Fatal(err)
	}
	return message
}

func TestInitiator(t *testing.T) {
	t.Parallel()
	message, own := sampleMessage(t), privateKey(t, responder)
	if got, err := initiator(own, message); err != nil || got != publicKey(t, caller) {
		t.Errorf("got %x, %v", got, err)
	}
	if _, err := initiator(privateKey(t, stranger), message); err == nil {
		t.Error("an initiation for another host is accepted")
	}
	for i := ephemeralAt; i < macsAt; i++ {
		changed := slices.Clone(message)
		changed[i] ^= 1
		if _, err := initiator(own, changed); err == nil {
			t.Errorf("a change of byte %d is accepted", i)
		}
	}
	for size := range len(message) {
		if _, err := initiator(own, message[:size]); err == nil {
			t.Errorf("the first %d bytes are accepted", size)
		}
	}
}

// TestSourcesBehindFirewall captures a peer's initiations while the firewall drops everything.
func TestSourcesBehindFirewall(t *testing.T) {
	t.Parallel()
	host, source := testx.NewNetNS(t), netip.MustParseAddr("127.0.0.7")
	host.Run(t, "sh", "-ec", "ip link set lo up; nft 'table ip wall { chain c { type filter hook prerouting priority raw; drop; }; }'")
	var conn *net.UDPConn
	err := host.Do(func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{IP: source.AsSlice()})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	messages := [][]byte{{initiationType}, sampleMessage(t)}
	go func() {
		for chans.Sleep(t.Context(), 20*time.Millisecond) {
			for _, m := range messages {
				_, _ = conn.WriteToUDPAddrPort(m, netip.MustParseAddrPort("127.0.0.1:9640")) // It fails once the test has ended.
			}
		}
	}()
	private := Key(privateKey(t, responder).Bytes())
	capture := func(timeout time.Duration, port uint16, peer Key) (sources map[Key]netip.Addr) {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		err := host.Do(func() (err error) {
			sources, err = Sources(ctx, port, private, []Key{peer})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return sources
	}
	peer := publicKey(t, caller)
	if got := capture(wait.Timeout, 9640, peer); got[peer] != source {
		t.Errorf("got %v, want %s", got, source)
	}
	if got := capture(time.Second/4, 9640, publicKey(t, stranger)); len(got) != 0 {
		t.Errorf("a silent peer has the source %v", got)
	}
	if got := capture(time.Second/4, 9641, peer); len(got) != 0 {
		t.Errorf("another port has the source %v", got)
	}
}
