package resolvconf

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

var (
	gateway = netip.MustParseAddr("172.16.0.1")
	own     = netip.MustParseAddr("172.16.0.7")
)

func wanted(pid int) Container {
	return Container{
		PID: pid, Servers: []netip.Addr{gateway}, Domain: "default.stellar.internal", Search: []string{"lan"},
		Addr: own, Names: []string{"web.default.stellar.internal", "web"},
	}
}

const (
	wantHead    = head + managedPrefix + " 172.16.0.1 default.stellar.internal\n"
	wantBody    = "nameserver 172.16.0.1\nsearch default.stellar.internal lan\noptions ndots:1\n"
	wantConf    = wantHead + wantBody
	wantLine    = "172.16.0.7 web.default.stellar.internal web # stellar\n"
	wantHosts   = localhost + wantLine
	clientHosts = "# <nerdctl>\n127.0.0.1 localhost\n172.16.0.7 web web.stellar\n172.16.0.8 db db.stellar\n# </nerdctl>\n"
)

// TestMount: whatever the root has at the two places, the process finds ours there, and the
// root is as it was.
func TestMount(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	oldClient := func(c *Container) {
		c.ResolvConf.Cover, c.ClientDefaults = true, &Settings{Servers: []netip.Addr{netip.MustParseAddr("192.0.2.53")}, Search: []string{"lan"}}
	}
	for _, tc := range []struct {
		name        string
		root        m
		env         []string
		users       bool
		how         func(*Container)
		conf, hosts string // "": ours
		changes     bool   // the root may change
		missing     bool   // ErrMissing
		noFiles     bool
		outcome     Outcome // zero: Mounted
	}{
		{name: "files of the image", root: m{"etc/resolv.conf": "nameserver 192.0.2.1\n", "etc/hosts": "127.0.0.1 localhost\n"}, hosts: "127.0.0.1 localhost\n" + wantLine},
		{name: "read-only", root: m{"etc/resolv.conf": "", "etc/hosts": ""}, env: []string{"READONLY=1"}},
		{name: "user namespace", root: m{"etc/resolv.conf": "", "etc/hosts": ""}, users: true},
		{name: "dangling links", root: m{"etc/resolv.conf": "->/run/systemd/resolve/stub-resolv.conf", "etc/hosts": "->../../../../nowhere"}},
		{name: "links to themselves", root: m{"etc/resolv.conf": "->resolv.conf", "etc/hosts": "->/etc/hosts"}},
		{name: "links out of the root", root: m{"etc/resolv.conf": "->../../../../../../etc/passwd", "etc/hosts": "->/proc/1/root/etc/hosts"}},
		{name: "/etc is a link", root: m{"etc": "->usr/etc", "usr/etc/resolv.conf": "", "usr/etc/hosts": ""}},
		{name: "missing in a user's folder", root: m{"etc/passwd": ""}, missing: true, noFiles: true},
		{name: "missing", root: m{"etc/passwd": ""}, how: func(c *Container) { c.Create = true }, changes: true},
		{name: "missing with /etc, read-only", root: m{"bin/x": ""}, env: []string{"READONLY=1"}, how: func(c *Container) { c.Create = true }, changes: true},
		{name: "the user's mount", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "nameserver 192.0.2.9\n"}, env: []string{"MOUNTED=/etc/resolv.conf"}, conf: "nameserver 192.0.2.9\n", outcome: UserChoice},
		{name: "the user's copy of our resolv.conf", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": head + wantBody}, env: []string{"MOUNTED=/etc/resolv.conf"}, conf: head + wantBody, outcome: UserChoice},
		{name: "the user's copy of our hosts", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "192.0.2.9 old # stellar\n"}, env: []string{"MOUNTED=/etc/hosts"}, hosts: "192.0.2.9 old # stellar\n"},
		{name: "the client's mount", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "192.0.2.9 extra\n"}, env: []string{"MOUNTED=/etc/hosts"}, how: func(c *Container) { c.Hosts.Cover = true }, hosts: "192.0.2.9 extra\n" + wantHosts},
		{name: "kept", root: m{"etc/resolv.conf": "mine", "etc/hosts": ""}, how: func(c *Container) { c.ResolvConf.Keep = true }, conf: "mine", outcome: UserChoice},
		{name: "the client's peers", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": clientHosts}, env: []string{"MOUNTED=/etc/hosts"},
			how: func(c *Container) { c.Hosts.Cover, c.ClientPeers = true, true }, hosts: "127.0.0.1 localhost\n" + wantLine},
		{name: "the client's peers without our DNS", root: m{"etc/resolv.conf": "mine", "etc/hosts": "", "theirs": clientHosts}, env: []string{"MOUNTED=/etc/hosts"},
			how: func(c *Container) { c.Hosts.Cover, c.ClientPeers, c.ResolvConf.Keep = true, true, true }, conf: "mine", hosts: clientHosts, outcome: UserChoice},
		{name: "an old client's defaults", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "nameserver 192.0.2.53\nsearch lan\n"}, env: []string{"MOUNTED=/etc/resolv.conf"}, how: oldClient},
		{name: "an old client's --dns", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "nameserver 192.0.2.9\n"}, env: []string{"MOUNTED=/etc/resolv.conf"}, how: oldClient,
			conf: "nameserver 192.0.2.9\n", outcome: OtherServers},
		{name: "an old client's --dns-search", root: m{"etc/resolv.conf": "", "etc/hosts": "", "theirs": "nameserver 192.0.2.53\nsearch corp\noptions rotate\n"}, env: []string{"MOUNTED=/etc/resolv.conf"}, how: oldClient,
			conf: wantHead + "nameserver 172.16.0.1\nsearch default.stellar.internal lan corp\noptions ndots:1 rotate\n"},
		{name: "directories", root: m{"etc/resolv.conf/": "", "etc/hosts/": ""}, noFiles: true, outcome: NotRegular},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			dir := folder(t, tc.root)
			before := tree(t, dir)
			p := start(t, dir, tc.users, tc.env...)
			c := wanted(p.pid)
			if tc.how != nil {
				tc.how(&c)
			}
			if _, err := mounter().Mount(t.Context(), c); !errors.Is(err, ErrNotYet) {
				t.Fatalf("before its root is changed: %v", err)
			}
			p.enter()
			for range 2 { // the second time nothing changes
				outcome, err := mounter().Mount(t.Context(), c)
				if errors.Is(err, ErrMissing) != tc.missing || err != nil && !tc.missing {
					t.Fatal(err)
				}
				if want := cmp.Or(tc.outcome, Mounted); tc.missing && outcome != Failed || !tc.missing && outcome != want {
					t.Errorf("outcome %d", outcome)
				}
				if tc.noFiles {
					continue
				}
				want := map[string]string{"/etc/resolv.conf": wantConf, "/etc/hosts": wantHosts}
				if tc.conf != "" {
					want["/etc/resolv.conf"] = tc.conf
				}
				if tc.hosts != "" {
					want["/etc/hosts"] = tc.hosts
				}
				for path, text := range want {
					if got := p.ask(path); got != text {
						t.Errorf("%s is %q, want %q", path, got, text)
					}
				}
			}
			if after := tree(t, dir); after != before && !tc.changes {
				t.Errorf("the root was\n%s\nand is\n%s", before, after)
			}
		})
	}
}

// TestMountFollowsAddress: a container that gets another address while it runs finds that in hosts.
func TestMountFollowsAddress(t *testing.T) {
	t.Parallel()
	p := start(t, folder(t, map[string]string{"etc/hosts": "192.0.2.1 other\n", "etc/resolv.conf": ""}), false)
	p.enter()
	c := wanted(p.pid)
	if _, err := mounter().Mount(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	c.Addr = netip.MustParseAddr("172.16.0.99")
	if _, err := mounter().Mount(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if got := p.ask("/etc/hosts"); strings.Contains(got, "172.16.0.7 ") || !strings.Contains(got, "172.16.0.99 web") || !strings.HasPrefix(got, "192.0.2.1 other\n") {
		t.Errorf("hosts: %q", got)
	}
}

// TestMountUncoversHosts: earlier versions mounted a copy over a file that has to stay live.
func TestMountUncoversHosts(t *testing.T) {
	t.Parallel()
	p := start(t, folder(t, map[string]string{"etc/hosts": "", "etc/resolv.conf": "", "theirs": clientHosts}), false, "MOUNTED=/etc/hosts")
	p.enter()
	c := wanted(p.pid)
	for _, keep := range []bool{false, true, true} {
		c.Hosts = File{Cover: true, Keep: keep}
		if _, err := mounter().Mount(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if got := p.ask("/etc/hosts"); (got == clientHosts) != keep {
			t.Errorf("keep %t: hosts is %q", keep, got)
		}
	}
}

// TestMountRefusesHost: a process with the host's mounts is no container.
func TestMountRefusesHost(t *testing.T) {
	t.Parallel()
	if _, err := mounter().Mount(t.Context(), wanted(os.Getpid())); err == nil || errors.Is(err, ErrNotYet) {
		t.Errorf("mounted for the host: %v", err)
	}
}
