package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// typePinFix waits until `stellar check` reports a record whose target is gone, and types the first printed `dns set`.
func (n *node) typePinFix() {
	n.t.Helper()
	_, args, _ := strings.Cut(n.awaitFix(cause.RecordTargetGone), "stellar dns set ")
	args, _, _ = strings.Cut(args, "`")
	n.cli(append([]string{"dns", "set"}, strings.Fields(args)...)...)
}

// awaitRecordPin waits until a record is pinned.
func (n *node) awaitRecordPin(name string) {
	n.t.Helper()
	isPinned := func(s api.Setting) bool { return s.Key == api.SettingName+name && s.Owner.Node != "" }
	n.eventually("the record "+name+" is pinned", func() error {
		all, err := n.client().Settings(n.t.Context())
		if err == nil && !slices.ContainsFunc(all, isPinned) {
			err = fmt.Errorf("the settings are %+v", all)
		}
		return err
	})
}

// checkRecordPins points records to targets on b, and replaces each target by a stranger with its name. client runs on a.
func checkRecordPins(client *asker, a, b *node) {
	t := a.t
	a.cli("dns", "set", "orders", "ledger.default") // The leader pins the record once its target runs.
	root := rootFolder(t, map[string]string{"etc/resolv.conf": "", "etc/hosts": ""})
	id := unique("ledger")
	b.runContainer(testx.Run{Namespace: "books", ID: id, RootFS: root, Labels: networked("hostname", "ledger"), Args: []string{"/bin/sleep", "infinity"}})
	own := b.await("books/"+id, "attached").Address
	client.becomes("orders"+inDefault, own) // Only a pinned record leads into another namespace.

	stranger := a.start(unique("stranger"), "hostname", "ledger").Address
	client.becomes("ledger"+inDefault, stranger)
	client.becomes("orders"+inDefault, own)
	if err := b.containerd.Remove("books", id); err != nil {
		t.Fatal(err)
	}
	client.becomes("orders" + inDefault)
	a.typePinFix()
	client.becomes("orders"+inDefault, stranger)
	a.cli("dns", "rm", "orders")

	first := b.addExternal("archive", "host", "7100")
	client.becomes("archive"+inDefault, first)
	a.cli("dns", "set", "archive.example.com", "archive")
	client.becomes("archive.example.com", first)
	b.cli("service", "rm", "archive", "--yes")
	second := b.addExternal("archive", "host", "7101")
	client.becomes("archive"+inDefault, second)
	client.becomes("archive.example.com")
	a.typePinFix()
	client.becomes("archive.example.com", second)
}

// checkSRVTargetFollowsMember recreates a container of n with another address, while a client has stored its SRV target.
func checkSRVTargetFollowsMember(client *asker, n *node) {
	id := unique("member")
	before := n.start(id, "service", "quorum", "ports", "peer:2380").Address
	client.becomes("quorum"+inDefault, before)
	fields := strings.Fields(client.n.cli("dns", "query", "_peer._tcp.quorum", "SRV", "--no-headers"))
	target := strings.TrimSuffix(fields[len(fields)-1], ".")
	if err := n.containerd.Remove("default", id); err != nil {
		n.t.Fatal(err)
	}
	n.await(id, "")
	after := before[:strings.LastIndexByte(before, '.')] + ".200"
	n.start(id, "service", "quorum", "ports", "peer:2380", "ip", after)
	client.becomes(target, after)
}

// checkHostnameWithoutAgent restarts two containers while the agent is stopped. One has got another name by its label.
func checkHostnameWithoutAgent(n *node) {
	t, plain, renamed := n.t, unique("queue"), unique("renamed")
	n.start(plain)
	n.start(renamed)
	n.setLabel(renamed, "stellar.io/hostname=rabbit9")
	want := map[string]string{plain: plain, renamed: "rabbit9"}
	for id, name := range want {
		n.eventually(id+" has its host name in its spec", func() error {
			spec, err := n.containerd.Ctr("containers", "info", "--spec", id)
			if err == nil && !strings.Contains(spec, fmt.Sprintf(`"hostname": %q`, name)) {
				err = fmt.Errorf("the spec is %s", spec)
			}
			return err
		})
	}
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for id, name := range want {
		if _, err := n.containerd.Ctr("tasks", "rm", "--force", id); err != nil {
			t.Fatal(err)
		}
		if err := n.containerd.StartTask("default", id); err != nil {
			t.Fatal(err)
		}
		if got, err := n.exec(id, "busybox", "hostname"); err != nil || strings.TrimSpace(got) != name {
			t.Errorf("without the agent, %s has the host name %q (%v), want %s", id, got, err, name)
		}
	}
}
