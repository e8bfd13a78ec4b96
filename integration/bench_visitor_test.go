//go:build release

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/testx/sshd"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	downloadBytes, pageBytes = 60 << 20, 2 << 10
	visitorRounds            = 5
)

// benchVisitor measures what a visitor gets from a site at home: through a forwarded port, through bare WireGuard, and through
// `ssh -R`. All three share one home's internet connection, and take turns.
func benchVisitor(b *testing.B, t *table) {
	in := newLab(b)
	site, client := in.newSite(10), in.newVisitor(77)
	sides := []string{"a forwarded port", "bare WireGuard", "ssh -R"}
	addresses := append([]string{publishByStellar(b, site)}, publishByHand(b, site)...)
	site.limitToHomeLine(b, 10)

	var downloads []func() float64
	for _, address := range addresses {
		wait.Until(b, address+" answers", func() error { return client.fetch(b.Context(), address, "/page") })
		downloads = append(downloads, func() float64 { return downloadBytes * 8 / 1e6 / client.timeFetch(b, address, "/download").Seconds() })
	}
	rates := alternate("downloads", scaled(visitorRounds), downloads...)
	for i, side := range sides {
		t.spread("a download, by "+side, "Mbit/s", rates[i])
	}
	for i, baseline := range sides[1:] {
		t.ratio("download, forwarded port / "+baseline, rates[0], rates[1+i])
	}
}

// publishByStellar serves the site in a container at home, and returns the address of its forwarded port.
func publishByStellar(b *testing.B, site *lanSite) (address string) {
	server, home := site.internet.newNode(nodeOptions{}).atPublic(1), site.internet.newNode(nodeOptions{}).atSite(site, 12)
	server.startAgent()
	server.cli("cluster", "init")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	home.start("site")
	inside(b, home.pidOf("site"), func() error { return serveSite(b) })
	server.forward("80", "site")
	return "192.0.2.1:80"
}

// publishByHand serves the site on a machine at home without Stellar. It returns two addresses of a second server: one that
// DNAT leads into a WireGuard tunnel, and one that `ssh -R` has opened.
func publishByHand(b *testing.B, site *lanSite) (addresses []string) {
	server, home := site.internet.newNode(nodeOptions{}).atPublic(2), site.internet.newNode(nodeOptions{}).atSite(site, 13)
	if err := home.host.Do(func() error { return serveSite(b) }); err != nil {
		b.Fatal(err)
	}
	serverKey, homeKey, keepalive := newWireGuardKey(b), newWireGuardKey(b), 25*time.Second
	tunnel := []net.IPNet{{IP: net.IPv4(10, 79, 0, 0).To4(), Mask: net.CIDRMask(24, 32)}}
	server.startWireGuard(serverKey, wgtypes.PeerConfig{PublicKey: homeKey.PublicKey(), AllowedIPs: tunnel})
	home.startWireGuard(homeKey, wgtypes.PeerConfig{
		PublicKey: serverKey.PublicKey(), AllowedIPs: tunnel, PersistentKeepaliveInterval: &keepalive,
		Endpoint: net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr("192.0.2.2"), bareWireGuardPort)),
	})
	home.host.Run(b, "ip", "address", "add", "10.79.0.2/24", "dev", home.wgName)
	server.host.Run(b, "sh", "-ec", fmt.Sprintf(`ip address add 10.79.0.1/24 dev %[1]s
		sysctl -qw net.ipv4.ip_forward=1
		nft 'table ip site {
			chain arriving { type nat hook prerouting priority -100; iifname eth0 tcp dport 80 dnat to 10.79.0.2; }
			chain leaving { type nat hook postrouting priority 100; oifname %[1]s masquerade; }
		}'`, server.wgName))

	login := sshd.Start(b, sshd.Config{Netns: server.host.Path, Listen: "192.0.2.2:22"})
	home.background(home.host, filepath.Join(login.Dir, "ssh"), "-N", "-R", "192.0.2.2:8080:127.0.0.1:80", "root@remote")
	return []string{"192.0.2.2:80", "192.0.2.2:8080"}
}

// serveSite starts a web server at port 80 of the calling thread's network namespace. It serves /page and /download.
func serveSite(b *testing.B) error {
	listener, err := net.Listen("tcp4", ":80")
	if err != nil {
		return err
	}
	content := make([]byte, downloadBytes)
	server := &http.Server{ReadHeaderTimeout: wait.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := content
		if r.URL.Path == "/page" {
			body = content[:pageBytes]
		}
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		_, _ = w.Write(body) // The visitor notices a failure.
	})}
	go func() { _ = server.Serve(listener) }() // It ends with server.Close.
	b.Cleanup(func() { _ = server.Close() })
	return nil
}

// fetch gets a whole file on a new connection.
func (c visitor) fetch(ctx context.Context, address, path string) error {
	dial := func(context.Context, string, string) (conn net.Conn, err error) {
		err = c.host.Do(func() (err error) {
			conn, err = net.DialTimeout("tcp4", address, 10*time.Second)
			return err
		})
		return conn, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // The result is known by then.
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

func (c visitor) timeFetch(b *testing.B, address, path string) time.Duration {
	b.Helper()
	began := time.Now()
	if err := c.fetch(b.Context(), address, path); err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
}

// These are wg-quick's defaults on an Ethernet link.
const bareWireGuardPort, bareWireGuardMTU = 51820, 1420

func newWireGuardKey(b *testing.B) wgtypes.Key {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		b.Fatal(err)
	}
	return key
}

// startWireGuard configures the WireGuard interface of a machine that has no agent.
func (m *node) startWireGuard(key wgtypes.Key, peer wgtypes.PeerConfig) {
	m.t.Helper()
	if _, err := m.host.Output("ip", "link", "show", m.wgName); err != nil { // Only a device in user space exists already.
		m.host.Run(m.t, "ip", "link", "add", m.wgName, "type", "wireguard")
	}
	err := m.host.Do(func() error {
		client, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer client.Close()
		port := bareWireGuardPort
		return client.ConfigureDevice(m.wgName, wgtypes.Config{PrivateKey: &key, ListenPort: &port, Peers: []wgtypes.PeerConfig{peer}})
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.host.Run(m.t, "ip", "link", "set", m.wgName, "mtu", fmt.Sprint(bareWireGuardMTU), "up")
}
