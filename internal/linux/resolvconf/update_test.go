package resolvconf

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// inBack is wanted after a move to another network and name server.
func inBack(pid int) Container {
	c := wanted(pid)
	c.Servers, c.Domain = []netip.Addr{netip.MustParseAddr("169.254.1.1")}, "back.stellar.internal"
	c.Addr, c.Names = netip.MustParseAddr("10.0.0.2"), []string{"web"}
	return c
}

const (
	backHead = head + managedPrefix + " 169.254.1.1 back.stellar.internal\n"
	backConf = backHead + "nameserver 169.254.1.1\nsearch back.stellar.internal lan\noptions ndots:1\n"
	backLine = "10.0.0.2 web # stellar\n"
)

func TestUpdateConf(t *testing.T) {
	t.Parallel()
	const chosen = "nameserver 192.0.2.9\nsearch back.stellar.internal\n"
	long := strings.Repeat(" example.test", 20)
	for _, tc := range []struct {
		name, old, want string
		domain, search  string // instead of inBack's
	}{
		{name: "as written", old: wantConf, want: backConf},
		{name: "with additions",
			old:  wantHead + "nameserver 192.0.2.9\nnameserver\t172.16.0.1\n# search default.stellar.internal\nsearch corp default.stellar.internal\noptions rotate",
			want: backHead + "nameserver 192.0.2.9\nnameserver\t169.254.1.1\n# search default.stellar.internal\nsearch corp back.stellar.internal\noptions rotate"},
		{name: "with the user's values", old: wantHead + chosen, want: wantHead + chosen},
		{name: "--dns-search of the old network", search: "default.stellar.internal",
			old: wantConf, want: strings.Replace(backConf, " lan", " lan default.stellar.internal", 1)},
		{name: "a longer domain", domain: "much-longer-name.stellar.internal",
			old:  wantHead + "search default.stellar.internal" + long[:17*13] + "\n",
			want: head + managedPrefix + " 172.16.0.1 much-longer-name.stellar.internal\nsearch much-longer-name.stellar.internal" + long[:17*13] + "\n"},
		{name: "too long a domain", domain: "very-much-longer-name.stellar.internal",
			old:  wantHead + "search default.stellar.internal" + long[:17*13] + "\n",
			want: head + managedPrefix + " 172.16.0.1 very-much-longer-name.stellar.internal\nsearch very-much-longer-name.stellar.internal" + long[:16*13] + "\n"},
		{name: "the user's long line",
			old:  wantHead + "nameserver 172.16.0.1\nsearch default.stellar.internal" + long + "\n",
			want: backHead + "nameserver 169.254.1.1\nsearch back.stellar.internal" + long + "\n"},
		{name: "without the comment", old: head + strings.TrimPrefix(backConf, backHead), want: backConf},
		{name: "without the comment, with the user's domain", old: head + "search corp.test\n", want: backHead + "search corp.test\n"},
	} {
		c := inBack(0)
		if tc.domain != "" {
			c.Domain = tc.domain
		}
		c.Search = append(c.Search, tc.search)
		for _, old := range []string{tc.old, tc.want} {
			if got := string(c.updateConf([]byte(old))); got != tc.want {
				t.Errorf("%s: %q becomes %q, want %q", tc.name, old, got, tc.want)
			}
		}
	}
}

func TestAddFallback(t *testing.T) {
	t.Parallel()
	c := Container{Fallback: netip.MustParseAddr("127.0.0.11")}
	const edited = "nameserver 169.254.1.1\nnameserver 192.0.2.9\n"
	for old, want := range map[string]string{
		edited + "options rotate":           edited + "nameserver 127.0.0.11\noptions rotate",
		strings.TrimSpace(edited):           edited + "nameserver 127.0.0.11\n",
		"nameserver\t127.0.0.11\n" + edited: "nameserver\t127.0.0.11\n" + edited,
		"options rotate\n":                  "options rotate\n",
	} {
		if got := string(c.addFallback([]byte(old))); got != want {
			t.Errorf("%q becomes %q, want %q", old, got, want)
		}
	}
}

// TestFallbackComesLater: after `docker network connect` the file is the one that the container would
// have got at its start. With the network's domain, a name of Docker's would lead to a container of Stellar.
func TestFallbackComesLater(t *testing.T) {
	t.Parallel()
	c := inBack(0)
	c.Fallback, c.Domain, c.Options = netip.MustParseAddr("127.0.0.11"), "", []string{"ndots:0"}
	want := string(c.resolvConf())
	edited := strings.Replace(want, "ndots:0", "ndots:1", 1)
	for _, tc := range [][2]string{
		{backConf, want},
		{want, want},
		{edited, edited},
		{backConf + "options ndots:3 rotate\n", want + "options ndots:3 rotate\n"},
	} {
		if got := string(c.addFallback(c.updateConf([]byte(tc[0])))); got != tc[1] {
			t.Errorf("%q becomes %q, want %q", tc[0], got, tc[1])
		}
	}
}

func (p *process) mount(c Container, want Outcome) {
	p.t.Helper()
	if got, err := mounter().Mount(p.t.Context(), c); err != nil || got != want {
		p.t.Fatalf("outcome %d, want %d: %v", got, want, err)
	}
}

func (p *process) withdraw(c Container, unmount bool) {
	p.t.Helper()
	if err := mounter().Withdraw(p.t.Context(), c, unmount); err != nil {
		p.t.Fatal(err)
	}
}

func (p *process) has(conf, hosts string) {
	p.t.Helper()
	for path, want := range map[string]string{"/etc/resolv.conf": conf, "/etc/hosts": hosts} {
		if got := p.ask(path); got != want {
			p.t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
}

func (p *process) writeResolvConf(text string) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/root/etc/resolv.conf", p.pid), []byte(text), 0o644)
}

// TestFilesFollowEndpoints: a container changes its network, loses its last endpoint and gets one again.
func TestFilesFollowEndpoints(t *testing.T) {
	t.Parallel()
	const image = "nameserver 192.0.2.1\n"
	for _, tc := range []struct{ readOnly, users bool }{{}, {readOnly: true}, {users: true}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			t.Parallel()
			var env []string
			if tc.readOnly {
				env = []string{"READONLY=1"}
			}
			p := start(t, folder(t, map[string]string{"etc/hosts": localhost, "etc/resolv.conf": image}), tc.users, env...)
			p.enter()
			p.withdraw(wanted(p.pid), true)
			p.has(image, localhost)
			p.mount(wanted(p.pid), Mounted)
			wasReadOnly := errors.Is(p.writeResolvConf(wantConf), unix.EROFS) // not before Linux 5.12
			p.mount(inBack(p.pid), Mounted)
			p.has(backConf, localhost+backLine)
			if err := p.writeResolvConf(backConf); errors.Is(err, unix.EROFS) != wasReadOnly {
				t.Errorf("read-only before the update: %t; a write after it: %v", wasReadOnly, err)
			}
			p.withdraw(inBack(p.pid), false)
			p.has(backConf, localhost+mark+"\n")
			for range 2 {
				p.withdraw(inBack(p.pid), true)
				p.has(image, localhost+mark+"\n")
			}
			p.mount(wanted(p.pid), Mounted)
			p.has(wantConf, wantHosts)
		})
	}
}

// TestEditedResolvConfStays, also over a client's file, which Mount may cover.
func TestEditedResolvConfStays(t *testing.T) {
	t.Parallel()
	p := start(t, folder(t, map[string]string{"etc/hosts": "", "etc/resolv.conf": "", "theirs": ""}), false, "MOUNTED=/etc/resolv.conf")
	p.enter()
	c := inBack(p.pid)
	c.ResolvConf.Cover, c.ClientPeers = true, true
	p.mount(c, Mounted)
	for text, want := range map[string]Outcome{backConf + "nameserver 192.0.2.9\n": Mounted, "nameserver 169.254.1.1\n": Replaced} {
		if err := p.writeResolvConf(text); err != nil {
			t.Fatal(err)
		}
		p.withdraw(c, true)
		p.mount(c, want)
		p.has(text, localhost+backLine)
	}
}
