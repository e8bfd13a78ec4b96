package dnsrelay

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// answer has a socket reply to each datagram with its name, from the address from.
func answer(t *testing.T, socket *net.UDPConn, name string, from netip.Addr) {
	t.Cleanup(func() { _ = socket.Close() }) // that ends the goroutine
	go func() {
		for buffer := make([]byte, 16); ; {
			_, client, err := socket.ReadFromUDPAddrPort(buffer)
			if err != nil {
				return
			}
			_, _, _ = socket.WriteMsgUDPAddrPort([]byte(name), unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()}), client) // the client asks again
		}
	}()
}

// TestHeartbeats: queries reach Stellar's server only while there are heartbeats, with Docker's server and on its default bridge.
func TestHeartbeats(t *testing.T) {
	t.Parallel()
	gateway, upstream := netip.MustParseAddr("172.16.0.1"), netip.MustParseAddr("192.0.2.53")
	for name, tt := range map[string]struct {
		failover        Failover
		asked, fallback netip.Addr
	}{
		"Docker's server":    {Failover{}, address, address},
		"the default bridge": {Failover{From: gateway, To: upstream}, gateway, upstream},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := testx.NewNetNS(t)
			ns.Run(t, "sh", "-ec", fmt.Sprintf("ip address add %s dev lo; ip address add %s dev lo", gateway, upstream))
			file, err := os.Open(ns.Path)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = file.Close() }() // it was only read
			socket, err := Open(t.Context(), file, tt.failover)
			if err != nil {
				t.Fatal(err)
			}
			answer(t, socket, "stellar", address)
			for who, at := range map[string]netip.Addr{"stellar": gateway, "docker": tt.fallback} {
				var server *net.UDPConn
				if err := ns.Do(func() (err error) {
					server, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at, dnsPort)))
					return err
				}); err != nil {
					t.Fatal(err)
				}
				answer(t, server, who, at)
			}
			raw, err := socket.SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"docker", "stellar", "docker"} {
				wait.Until(t, want+" answers", func() error {
					if want == "stellar" {
						SendHeartbeat(raw, false)
					}
					return ns.Do(func() error { return isAnsweredBy(want, tt.asked) })
				})
			}
		})
	}
}

func isAnsweredBy(want string, server netip.Addr) error {
	client, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(server, dnsPort)))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // nothing is buffered
	if err := client.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := client.Write([]byte("?")); err != nil {
		return err
	}
	got := make([]byte, 16)
	n, err := client.Read(got)
	if err == nil && string(got[:n]) != want {
		err = fmt.Errorf("%s answers", got[:n])
	}
	return err
}

// TestWriteRulesKeepsHeartbeat: an upgrade replaces the rules, and meanwhile sends no query to Docker.
func TestWriteRulesKeepsHeartbeat(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	file, err := os.Open(ns.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	// The heartbeat's own timeout keeps it from expiring on a busy machine.
	ns.Run(t, "nft", `table ip stellar-dns {
		set alive { type ipv4_addr; flags dynamic,timeout; timeout 950ms; elements = { 127.0.0.11 timeout 1h }; }
		chain output { type filter hook output priority raw; udp dport 147 update @alive { ip daddr } drop comment "heartbeats"; }
	}`)
	if err := WriteRules(file, Failover{}); err != nil {
		t.Fatal(err)
	}
	got := ns.Run(t, "nft", "list ruleset")
	if !strings.Contains(got, "@alive-tcp") || strings.Contains(got, `"heartbeats"`) {
		t.Errorf("the earlier rules were not replaced:\n%s", got)
	}
	if !strings.Contains(got, "127.0.0.11 timeout 1h") {
		t.Errorf("the heartbeat was lost:\n%s", got)
	}
}
