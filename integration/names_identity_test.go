package integration

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
)

// reverse returns the name of an address, without the last dot. It is empty if the address has none.
func (a *asker) reverse(address string) (string, error) {
	name, err := dns.ReverseAddr(address)
	if err != nil {
		return "", err
	}
	if err := errors.Join(a.c.SetDeadline(time.Now().Add(wait.Timeout)), a.c.WriteMsg(new(dns.Msg).SetQuestion(name, dns.TypePTR))); err != nil {
		return "", err
	}
	reply, err := a.c.ReadMsg()
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(dnstest.Values(reply.Answer), "."), nil
}

// reverseBecomes waits until an address has a name.
func (a *asker) reverseBecomes(address, want string) {
	a.n.t.Helper()
	a.n.eventually(address+" has the name "+want, func() error {
		got, err := a.reverse(address)
		if err == nil && got != want {
			err = fmt.Errorf("its name is %q", got)
		}
		return err
	})
}

// checkHostnames starts containers of ctr on the node n. Each must call itself, from its first instruction, by a name
// that leads a peer to it.
func checkHostnames(peer *asker, n *node) {
	t := n.t
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	// identify starts a container, and returns its endpoint and what its first commands print.
	identify := func(id string, labels map[string]string, flags ...string) (e endpoint, out string) {
		const script = "echo $(busybox hostname) $(busybox hostname -f) $(busybox hostname -i) end; exec sleep infinity"
		n.runContainer(testx.Run{ID: id, Labels: labels, Flags: flags, Args: []string{"/bin/sh", "-c", script}})
		n.eventually(id+" prints its names", func() (err error) {
			out, err = n.containerd.Logs("default", id)
			if err == nil && !strings.HasSuffix(out, "end\n") {
				err = fmt.Errorf("its output is %q", out)
			}
			return err
		})
		return n.await(id, "attached"), out
	}
	var last string
	for _, label := range []string{"", "rabbit"} {
		attempt := 0
		n.eventually("a container starts with its network", func() error { // On a loaded machine the hold can come too late.
			attempt++
			last = unique(fmt.Sprint("member", label, attempt))
			name, labels := last, networked()
			if label != "" {
				name = fmt.Sprint(label, attempt)
				labels = networked("hostname", name)
			}
			e, out := identify(last, labels)
			if !n.inTime(last) {
				return fmt.Errorf("%s has started before its network", last)
			}
			if want := name + " " + name + inDefault + " " + e.Address + " end\n"; out != want {
				t.Errorf("%s prints %q, want %q", last, out, want)
			}
			peer.becomes(name, e.Address)
			peer.reverseBecomes(e.Address, name+inDefault)
			return nil
		})
	}

	named, err := n.exec(last, "busybox", "hostname")
	pid, pidErr := n.containerd.TaskPID("default", last)
	if err := errors.Join(err, pidErr); err != nil {
		t.Fatal(err)
	}
	identify(unique("guest"), networked(), "--with-ns", fmt.Sprintf("uts:/proc/%d/ns/uts", pid))
	if got, err := n.exec(last, "busybox", "hostname"); err != nil || got != named {
		t.Errorf("a shared UTS namespace had the name %q, and has %q (%v)", named, got, err)
	}

	running := unique("running")
	n.runContainer(testx.Run{ID: running})
	if _, err := n.containerd.Ctr("containers", "label", running, "stellar.io/network=true"); err != nil {
		t.Fatal(err)
	}
	address := n.await(running, "attached").Address
	if out, err := n.exec(running, "sh", "-c", "echo $(busybox hostname) $(busybox hostname -i)"); err != nil || strings.TrimSpace(out) != machine+" "+address {
		t.Errorf("a running program has %q (%v), want the machine's name at %s", out, err, address)
	}
}

// checkJobsAreKnown lets jobs on the node n connect to a server at their first instruction. The server looks up each
// client's address, and then that name, as PostgreSQL does for a name in pg_hba.conf.
func checkJobsAreKnown(server *asker, n *node) {
	t := n.t
	var listener *net.TCPListener
	inside(t, server.pid, func() (err error) {
		listener, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: 5432})
		return err
	})
	defer func() { _ = listener.Close() }() // The listener has nothing to flush.
	own := server.c.LocalAddr().(*net.UDPAddr).IP.String()
	for i := range 3 {
		id := unique(fmt.Sprint("job", i))
		script := "until nc -w 60 " + own + " 5432; do sleep 0.1; done"
		started := make(chan error, 1)
		go func() {
			started <- n.containerd.Run(testx.Run{ID: id, Labels: networked(), Args: []string{"/bin/sh", "-c", script + "; exec sleep infinity"}})
		}()
		deadlineErr := listener.SetDeadline(time.Now().Add(wait.Timeout))
		client, err := listener.Accept()
		if err := errors.Join(deadlineErr, err); err != nil {
			t.Fatal(err, <-started)
		}
		address, began := client.RemoteAddr().(*net.TCPAddr).IP.String(), time.Now()
		name, err := server.reverse(address)
		waited := time.Since(began)
		if err := errors.Join(err, client.Close(), <-started); err != nil {
			t.Fatal(err)
		}
		if name == "" && waited >= time.Second {
			t.Logf("the name of %s has taken longer than a lookup waits", id)
			continue
		}
		if addrs, err := server.ask(name); name != id+inDefault || !slices.Equal(addrs, []string{address}) {
			t.Errorf("%s at %s has the name %q after %s, which leads to %v (%v)", id, address, name, waited, addrs, err)
		}
	}
}

// checkPausedReplica pauses one of two replicas on the node n.
func checkPausedReplica(client *asker, n *node) {
	paused := unique("paused")
	both := []string{n.start(paused, "service", "cache").Address, n.start(unique("awake"), "service", "cache").Address}
	task := func(verb string) {
		if _, err := n.containerd.Ctr("task", verb, paused); err != nil {
			n.t.Fatal(err)
		}
	}
	client.becomes("cache", slices.Sorted(slices.Values(both))...)
	task("pause")
	client.becomes("cache", both[1])
	client.becomes(paused, both[0])
	task("resume")
	client.becomes("cache", slices.Sorted(slices.Values(both))...)
}

// checkNamespaces gives production a database on another node than its app, and staging one only later.
func checkNamespaces(here, there *node) {
	t := here.t
	root := rootFolder(t, map[string]string{"etc/resolv.conf": "", "etc/hosts": ""})
	start := func(n *node, namespace, name string) (id, address string) {
		id = unique(namespace + "-" + name)
		n.runContainer(testx.Run{Namespace: namespace, ID: id, RootFS: root, Labels: networked("hostname", name), Args: []string{"/bin/sleep", "infinity"}})
		return id, n.await(namespace+"/"+id, "attached").Address
	}
	prodID, _ := start(here, "prod", "app")
	stagingID, _ := start(here, "staging", "app")
	_, prodDB := start(there, "prod", "sql")
	prod, staging := here.asker("prod/"+prodID), here.asker("staging/"+stagingID)
	prod.becomes("sql", prodDB)
	if got, err := staging.ask("sql" + inDefault); err == nil || len(got) > 0 {
		t.Errorf("staging resolves production's database to %v", got)
	}
	const reason = "exists only in another namespace: container sql in namespace prod"
	here.mentions(reason, "trace", "staging/"+stagingID, "sql")
	here.mentions(reason, "ping", "--from", "staging/"+stagingID, "sql")
	here.mentions("it exists only in the namespace prod", "dns", "query", "--container", stagingID, "sql")
	here.mentions("answered, in namespace prod", "dns", "ls")

	_, stagingDB := start(there, "staging", "sql")
	staging.becomes("sql", stagingDB)
	prod.becomes("sql", prodDB)
}

// mentions waits until a command prints a text. The command may fail.
func (n *node) mentions(text string, args ...string) (out string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%q prints %q", args, text), func() error {
		var err error
		out, err = n.run(args...)
		if out = fmt.Sprint(out, err); !strings.Contains(out, text) {
			return fmt.Errorf("got\n%s", out)
		}
		return nil
	})
	return out
}

// checkNamesakes starts unrelated containers of one name on the client's node and on another.
func checkNamesakes(client *asker, clientID string, there *node) {
	t, here := client.n.t, client.n
	ownID, otherID := unique("own"), unique("other")
	own, other := here.start(ownID, "hostname", "store"), there.start(otherID, "hostname", "store")
	client.becomes(otherID, other.Address)
	if got, err := client.ask("store"); !slices.Equal(got, []string{own.Address}) {
		t.Errorf("beside a namesake on another machine, store is %v (%v), want %s", got, err, own.Address)
	}
	if out, _ := here.run("check"); strings.Contains(out, "name store") {
		t.Errorf("check reports a name that no client can confuse:\n%s", out)
	}
	if err := here.containerd.KillTask("default", ownID); err != nil {
		t.Fatal(err)
	}
	client.becomes("store")
	here.mentions("it means container store on node "+here.name, "dns", "ls", "-o", "json")

	first, second := there.start(unique("first"), "hostname", "queue"), there.start(unique("second"), "aliases", "queue")
	const reason = "the name queue in network default has no address, because unrelated owners have it"
	here.mentions(reason, "dns", "ls", "-o", "json")
	here.mentions(reason, "trace", clientID, "queue")
	if got, err := client.ask("queue"); err != nil || len(got) > 0 {
		t.Errorf("queue is %v (%v), although %s and %s have that name", got, err, first.Address, second.Address)
	}
	fix := regexp.MustCompile("stellar (dns set queue [^`]+)`").FindStringSubmatch(here.mentions(reason, "check"))
	if fix == nil {
		t.Fatal("check prints no record for queue")
	}
	here.cli(strings.Fields(fix[1])...)
	here.eventually("the record answers", func() error {
		got, err := client.ask("queue" + inDefault)
		if err == nil && len(got) != 1 {
			err = fmt.Errorf("queue is %v", got)
		}
		return err
	})
}
