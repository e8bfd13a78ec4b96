//go:build release

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

const joinServer = "stellar cluster join 192.0.2.1 --token-file FILE"

// TestJourneys: the obvious command and at most three of the printed hints lead to a cluster that works.
func TestJourneys(t *testing.T) {
	t.Parallel()
	need.Root(t)
	for name, travel := range map[string]func(*journey){
		"init twice":                      func(j *journey) { j.initTwice(false) },
		"init twice with containers":      func(j *journey) { j.initTwice(true) },
		"move to a new server":            (*journey).moveServer,
		"first server lost":               (*journey).loseFirstServer,
		"only server lost":                (*journey).loseOnlyServer,
		"reinstalled, then gone for good": (*journey).reinstallAndLose,
		"empty data directory":            (*journey).emptyDataDir,
		"damaged store":                   (*journey).damageStore,
		"damaged only server":             (*journey).damageOnlyServer,
		"damaged only voter":              (*journey).damageOnlyVoter,
		"stolen key":                      (*journey).replaceCA,
		"web page":                        (*journey).openWebPage,
		"LAN in the range":                (*journey).lanInRange,
		"same host name":                  (*journey).sameName,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			travel(newJourney(t))
		})
	}
}

func (j *journey) initTwice(containers bool) {
	a, b := j.cluster()[0], j.add(nil)
	j.arrives(b, "stellar cluster init --network "+testRange)
	if containers {
		b.start("early")
	}
	j.arrives(b, joinServer)
	j.works(a, b)
	if containers {
		b.await("early", "attached")
		b.awaitPacket("early", a.await("on-a", "attached").Address)
	}
}

// moveServer also checks what the old server says of the cluster that it has left.
func (j *journey) moveServer() {
	all := j.cluster(j.newSite(10), nil)
	old, home, next := all[0], all[1], all[2]
	j.arrives(old, "stellar cluster leave")
	out, _ := old.run("check", "-o", "name") // the finding makes it fail
	if out != "membership\n" {
		j.t.Errorf("check on the old server finds %q", out)
	}
	old.powerOff()
	j.works(next, home)
	j.server = next
	j.arrives(j.add(nil), "stellar cluster join 192.0.2.3 --token-file FILE") // it needs the CA's key
}

func (j *journey) loseFirstServer() {
	all := j.cluster(nil, j.newSite(10))
	a, b, home := all[0], all[1], all[2]
	a.serve("proxy")
	j.awaitStandby(b)
	a.powerOff()
	j.knows = " for good"
	j.arrives(b, "stellar node rm a")
	j.followsStatus(b, "reclaim")
	j.works(b, home)
}

func (j *journey) awaitStandby(m *node) {
	j.t.Helper()
	m.eventually("it can take over", func() error {
		if out, err := j.types(m, "stellar check"); err != nil || strings.Contains(out, "cannot take over") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

// loseOnlyServer has the backup that check asks for.
func (j *journey) loseOnlyServer() {
	all := j.cluster(j.newSite(10))
	a, home := all[0], all[1]
	j.values["FILE"] = filepath.Join(j.t.TempDir(), "backup")
	out, err := j.types(a, "stellar check")
	if err != nil {
		j.t.Fatal(err)
	}
	if !strings.Contains(out, "note: the cluster has no backup yet") || strings.Contains(out, "voter") {
		j.t.Errorf("check does not ask for a backup in plain words:\n%s", out)
	}
	j.follows(j.choose(a, out))
	if out, err := j.types(a, "stellar check -A"); err != nil || strings.Contains(out, "backup") {
		j.t.Errorf("check after the backup: %v\n%s", err, out)
	}
	a.reinstall()
	j.knows = "lost for good"
	home.eventually("check names the restore", func() error {
		out, _ = home.run("check")
		if !strings.Contains(out, j.knows) {
			return errors.New(out)
		}
		return nil
	})
	_, line := j.choose(home, out)
	j.follows(a, line) // "on a new machine"
	j.works(a, home)
}

func (j *journey) reinstallAndLose() {
	all := j.cluster(j.newSite(10))
	a, home := all[0], all[1]
	home.serve("app")
	subnet := a.cli("ipam", "ls", "-o", "name")
	lost := func() error {
		if out := a.cli("node", "ls"); !strings.Contains(out, "lost") {
			return errors.New(out)
		}
		return nil
	}
	home.reinstall()
	a.eventually("b is lost", lost)
	j.knows = "takes its place"
	j.arrives(home, joinServer)
	if now := a.cli("ipam", "ls", "-o", "name"); now != subnet {
		j.t.Errorf("the subnets were\n%sand are\n%s", subnet, now)
	}
	j.works(a, home)

	home.powerOff()
	a.eventually("b is lost", lost)
	j.knows = "gone for good"
	j.arrives(a, "stellar node rm b")
	if nodes := a.cli("node", "ls", "-o", "name"); nodes != "a\n" {
		j.t.Errorf("the nodes are\n%s", nodes)
	}
}

// emptyDataDir: b's former subnet is the server's in the other cluster, and must not stay on b.
func (j *journey) emptyDataDir() {
	a := j.cluster()[0]
	for _, containers := range []bool{false, true} {
		m := j.add(nil)
		m.cli("cluster", "init", "--network", testRange)
		if containers {
			m.start("early")
		}
		m.systemctl("stop")
		if err := m.removeData(); err != nil {
			j.t.Fatal(err)
		}
		m.systemctl("start")
		j.arrives(m, joinServer)
	}
	j.works(a, j.machines["b"], j.machines["c"])
	j.machines["c"].awaitPacket("on-c", a.await("on-a", "attached").Address)
}

// replaceCA follows the manual: all machines are reset without a word to the former cluster.
func (j *journey) replaceCA() {
	all := j.cluster(j.newSite(10))
	for _, m := range all {
		if _, err := j.types(m, "systemctl stop stellar && stellar agent reset"); err != nil {
			j.t.Fatal(err)
		}
		if keys, err := filepath.Glob(filepath.Join(m.dir, "data", "tls", "*.key")); err != nil || len(keys) > 0 {
			j.t.Errorf("the reset of %s has left %v, %v", m.name, keys, err)
		}
		m.systemctl("start")
	}
	j.arrives(all[0], "stellar cluster init --network auto")
	j.arrives(all[1], joinServer)
	j.works(all...)
}

// damageStore damages the store of a public member beside a machine behind a NAT.
func (j *journey) damageStore() {
	all := j.cluster(j.newSite(10), nil)
	all[2].damageStore("192.0.2.1")
	j.followsStatus(all[2], "store")
	j.works(all...)
}

// damageOnlyVoter types each step of the fix that check prints.
func (j *journey) damageOnlyVoter() {
	all := j.cluster(nil)
	a, b := all[0], all[1]
	a.serve("proxy")
	j.awaitStandby(b)
	a.eventually("the standby is saved", func() error {
		_, err := os.Stat(filepath.Join(a.dir, "data", "standby.json"))
		return err
	})
	a.damageStore("192.0.2.2")
	j.server = b
	out, _ := j.types(a, "stellar check") // the finding makes it fail
	_, fix, _ := strings.Cut(out, "fix: ")
	fix, _, _ = strings.Cut(fix, "\n")
	for step := range strings.SplitSeq(fix, "; ") {
		j.follows(j.choose(a, step))
	}
	j.works(a, b)
}

// damageOnlyServer: a follower is nobody to join.
func (j *journey) damageOnlyServer() {
	all := j.cluster(j.newSite(10))
	j.values["FILE"] = filepath.Join(j.t.TempDir(), "backup")
	j.arrives(all[0], "stellar cluster backup FILE")
	all[0].damageStore("[]")
	j.followsStatus(all[0], "store")
	j.works(all...)
}

// damageStore restarts the agent with a damaged store, once the saved servers contain the text.
func (m *node) damageStore(servers string) {
	m.t.Helper()
	m.mayLog = "store is damaged"
	m.eventually("the other servers are saved", func() error {
		if text, err := os.ReadFile(filepath.Join(m.dir, "data", "peers.json")); !strings.Contains(string(text), servers) {
			return errors.Join(err, errors.New(string(text)))
		}
		return nil
	})
	m.systemctl("stop")
	m.host.Run(m.t, "dd", "if=/dev/zero", "of="+filepath.Join(m.dir, "data", "raft", "raft.db"), "bs=4096", "count=8", "conv=notrunc")
	m.startAgent()
}

func (j *journey) openWebPage() { j.arrives(j.cluster()[0], "stellar web") }

func (j *journey) lanInRange() {
	a := j.cluster()[0]
	site := j.newSite(10)
	home := j.add(j.newSwitch(site.router, "lan2", "172.16.0"))
	a.start("early")
	j.arrives(home, joinServer)
	j.works(a, home)
	a.await("early", "attached")
}

// sameName: both machines have the distribution's default host name.
func (j *journey) sameName() {
	a, b := j.cluster()[0], j.add(nil)
	b.name = "a"
	b.systemctl("restart")
	j.knows, j.values["NAME"] = "another name", "second"
	j.arrives(b, joinServer)
	j.works(a, b)
}
