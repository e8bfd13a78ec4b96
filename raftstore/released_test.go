package raftstore

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/journal"
)

// released holds the stores of earlier versions; see its README.md.
const released = "../testdata/raft"

// runReleased runs a copy of a version's store. Call it under simulate: on the real clock
// a tick could change the state before the test has read it.
func runReleased(t *testing.T, version string) *running {
	t.Helper()
	return mustRun(t, copyReleased(t, version, t.TempDir()))
}

// copyReleased copies a version's store into the directory parent.
func copyReleased(t *testing.T, version, parent string) Config {
	t.Helper()
	dir := filepath.Join(parent, "raft")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(released, version, "raft"))); err != nil {
		t.Fatal(err)
	}
	id, err := readIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	return Config{Dir: dir, NodeID: id.Node}
}

func readReleased(t *testing.T, version, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(released, version, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestReleasedStores(t *testing.T) {
	t.Parallel()
	dirs, err := filepath.Glob(filepath.Join(released, "*", "raft"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no released stores: %v", err)
	}
	for _, dir := range dirs {
		version := filepath.Base(filepath.Dir(dir))
		t.Run(version, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				want := strings.TrimSpace(string(readReleased(t, version, "state.sha256")))
				runReleased(t, version).View(func(st *ipam.State) {
					if err := st.Check(); err != nil {
						t.Error(err)
					}
					if sum := st.Hash(); hex.EncodeToString(sum[:]) != want {
						t.Errorf("state has hash %x, want %s", sum, want)
					}
				})
			})
		})
	}
}

// TestReleasedContent: the store of 2bc412c holds what that program listed before it stopped.
func TestReleasedContent(t *testing.T) { simulate(t, testReleasedContent) }

func testReleasedContent(t *testing.T) {
	r := runReleased(t, "2bc412c")
	if got := r.Stats().SnapshotIndex; got != 22 {
		t.Errorf("snapshot index %d, want 22", got)
	}
	want := []string{
		// From the snapshot.
		`node a at 192.0.2.1:9640, version 2bc412c, level 2`,
		`network default 172.16.0.0/12 in /22, internal false, namespaces "*"`,
		`network staging 10.99.0.0/16 in /26, internal false, namespaces "ci default"`,
		`grant staging to default, protocol 6, port 5432`,
		`record printer: 192.0.2.77 192.0.2.78`,
		`client laptop at 172.16.0.2`,
		`lease 172.16.0.2 in 172.16.0.0/22 of laptop`,
		`lease 172.16.0.3 in 172.16.0.0/22 of web`,
		`lease 10.99.0.2 in 10.99.0.0/26 of job`,
		`service shop at 172.16.0.3, port 7000, ready true`,
		// From the log entries after it, which also remove the record "old".
		`network prod 10.98.0.0/16 in /26, internal true, namespaces "default"`,
		`grant default to prod, protocol 0, port 0`,
		`grant staging to prod, protocol 17, port 53`,
		`record db: web.default.stellar.internal`,
		`client phone at 172.16.0.4`,
		`lease 172.16.0.4 in 172.16.0.0/22 of phone`,
		`lease 172.16.0.5 in 172.16.0.0/22 of manual`,
		`lease 10.98.0.2 in 10.98.0.0/26 of vault`,
		`service secrets at 10.98.0.2, port 0, ready true`,
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		if diff := cmp.Diff(want, listState(st)); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}

// TestReleasedLevel3: the store of 87043007 holds what that program listed before it stopped.
func TestReleasedLevel3(t *testing.T) { simulate(t, testReleasedLevel3) }

func testReleasedLevel3(t *testing.T) {
	r := runReleased(t, "87043007")
	if got := r.Stats().SnapshotIndex; got != 31 {
		t.Errorf("snapshot index %d, want 31", got)
	}
	want := []string{
		// From the snapshot.
		`node a at 192.0.2.1:9640, version 87043007, level 3`,
		`network default 172.16.0.0/12 in /22, internal false, namespaces "*"`,
		`network staging 10.99.0.0/24 in /25, internal false, namespaces "default"`,
		`network staging allows 192.0.2.0/24`,
		`network staging has grown by 10.98.0.0/24`,
		`network shop-back 172.31.252.0/22 in /24, internal true, namespaces "default"`,
		`network shop-back allows none`,
		`network shop-back of project shop`,
		`grant staging to default, protocol 6, port 5432`,
		`record printer: 192.0.2.77`,
		`client laptop at 172.16.0.2`,
		`lease 172.16.0.2 in 172.16.0.0/22 of laptop`,
		`lease 172.16.0.3 in 172.16.0.0/22 of web`,
		`lease 10.99.0.2 in 10.99.0.0/25 of web`,
		`lease 172.31.252.2 in 172.31.252.0/24 of ` + shopDB,
		`names of 172.16.0.3: host name "", aliases "www,front", project "", AAAA true`,
		`names of 10.99.0.2: host name "", aliases "www,front", project "", AAAA true`,
		`names of 172.31.252.2: host name "shop-db-1", aliases "", project "shop", AAAA false`,
		`service db at 172.31.252.2, port 0, ready true`,
		// From the log entries after it.
		`network default allows none`,
		`IPv6 fd00:b::/96`,
		`network blog-default 172.20.0.0/24 in /24, internal false, namespaces "default"`,
		`network blog-default allows private`,
		`network blog-default of project blog`,
		`network blog-default has gateway 172.20.0.254, range 172.20.0.64/26`,
		`lease 172.20.0.64 in 172.20.0.0/24 of ` + blogApp,
		`names of 172.20.0.64: host name "blog-app-1", aliases "", project "blog", AAAA false`,
		`service app at 172.20.0.64, port 0, ready true`,
		`lease 10.99.0.3 in 10.99.0.0/25 of manual`,
		`lease 172.16.0.4 in 172.16.0.0/22 of dynamic`,
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		got := append(listState(st), listLevel3(st)...)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}

// TestReleased6624efa2: the store of 6624efa2 holds what that program listed before it stopped.
func TestReleased6624efa2(t *testing.T) {
	simulate(t, func(t *testing.T) {
		want := []string{
			// From the snapshot.
			`node a at 192.0.2.1:9640, version 6624efa2, level 3`,
			`network default 172.16.0.0/12 in /22, internal false, namespaces "*"`,
			`network default allows private`,
			`network staging allows 192.0.2.0/24`,
			`network shop-back 172.31.252.0/22 in /24, internal true, namespaces "default"`,
			`network shop-back allows none`,
			`network shop-back of project shop`,
			`grant staging to default, protocol 6, port 5432`,
			`record printer: 192.0.2.77`,
			`lease 172.16.0.2 in 172.16.0.0/22 of ` + laterWeb,
			`names of 172.16.0.2: host name "web", aliases "www", project "", AAAA false`,
			`lease 172.31.252.2 in 172.31.252.0/24 of ` + laterDB,
			`names of 172.31.252.2: host name "shop-db-1", aliases "", project "shop", AAAA false`,
			`service db at 172.31.252.2, port 0, ready true`,
			// From the log entries after it.
			`network staging 10.99.8.0/24 in /24, internal false, namespaces "default moby"`,
			`lease 10.99.8.2 in 10.99.8.0/24 of ` + laterWeb,
			`names of 10.99.8.2: host name "web", aliases "www", project "", AAAA false`,
			`network blog-default 172.31.248.0/22 in /24, internal false, namespaces "default"`,
			`network blog-default allows private`,
			`network blog-default of project blog`,
			`grant blog-default to shop-back, protocol 0, port 0`,
			`lease 172.31.248.2 in 172.31.248.0/24 of ` + laterApp,
			`names of 172.31.248.2: host name "blog-app-1", aliases "", project "blog", AAAA false`,
			`service app at 172.31.248.2, port 0, ready true`,
			`IPv6 fd00:c::/96`,
		}
		runReleased(t, "6624efa2").View(func(st *ipam.State) {
			got := append(listState(st), listLevel3(st)...)
			if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
				t.Errorf("state (-want +got):\n%s", diff)
			}
		})
	})
}

// The ids of the containers in the store of 6624efa2.
const (
	laterWeb = "d2a9e8e280de27019d9dabae281ddcf97ee15f716549c00dae49a2a1d97caffc"
	laterDB  = "0daf6efad4bf2c67e109e6e9ca96fe2da5e7612d46ba2be888d0f3006e1000e5"
	laterApp = "bb82cbab2919c4f2e649aa9656e3884503e9d3e1585375a3d6744b2fdf714562"
)

// The ids of the compose containers in the store of 87043007.
const (
	shopDB  = "726be9fa6d37ccac5ee3da867e4b6a9819486207e405ea6df338b3f51ab42d80"
	blogApp = "16ba85ce2468e8503698aa89d54e7575be1cf86f11d80e7a7caf9de055630627"
)

// listLevel3 returns one line for each fact that came with level 3.
func listLevel3(st *ipam.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	add("IPv6 %s", st.IPv6())
	c, _ := st.Cluster()
	for _, n := range c.Networks {
		add("network %s allows %s", n.Name, st.AllowFrom(n.Name))
		if n.Added != "" {
			add("network %s has grown by %s", n.Name, n.Added)
		}
		if n.Project.Name != "" {
			add("network %s of project %s", n.Name, n.Project.Name)
		}
		if n.Project.Fixed {
			add("network %s has gateway %s, range %s", n.Name, n.Project.Gateway, n.Project.IPRange)
		}
	}
	for sub := range st.Subnets() {
		for l := range st.Leases(sub.Fence().Subnet) {
			if n := st.LeaseNames(l); n != (ipam.LeaseNames{}) {
				add("names of %s: host name %q, aliases %q, project %q, AAAA %t", l.Addr, l.Hostname, n.Aliases, n.Project, n.AAAA)
			}
		}
	}
	return lines
}

// listState returns one line for each record, sorted.
func listState(st *ipam.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for n := range st.Nodes() {
		add("node %s at %s, version %s, level %d", n.Name, n.Address, n.Version, n.Version.Level())
	}
	c, _ := st.Cluster()
	for _, n := range c.Networks {
		a := st.Access(n.Name)
		add("network %s %s in /%d, internal %t, namespaces %q", n.Name, n.Prefix, n.SubnetBits, a.Internal, a.Namespaces)
	}
	for g := range st.Grants() {
		add("grant %s to %s, protocol %d, port %d", g.From, g.To, g.Protocol, g.Port)
	}
	for name, value := range st.Names() {
		add("record %s: %s", name, value)
	}
	for c, l := range st.Clients() {
		add("client %s at %s", c.Name, l.Addr)
	}
	for sub := range st.Subnets() {
		key := sub.Fence().Subnet
		for l := range st.Leases(key) {
			add("lease %s in %s of %s", l.Addr, sub.Prefix, l.Owner.ID)
		}
		for l, s := range st.Services(key) {
			add("service %s at %s, port %d, ready %t", s.Name, l.Addr, s.Port, s.Ready)
		}
	}
	slices.Sort(lines)
	return lines
}

func TestReleasedJournal(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		version string
		header  journal.Header
		want    map[string]string // container by address
	}{
		{"2bc412c", journal.Header{Node: "2b7f30b7e3992b777ff46a5646d32adf", Cluster: "580778fe2a826de4f67ea840fcb08a55"}, map[string]string{
			"172.16.0.2": "laptop", "172.16.0.3": "web", "172.16.0.4": "phone", "172.16.0.5": "manual", "10.99.0.2": "job", "10.98.0.2": "vault",
		}},
		{"87043007", journal.Header{Node: "7d120f6c8b88a79fb506ca4498c3c932", Cluster: "b1e1629811c7269bf8ecc9b916902829"}, map[string]string{
			"172.16.0.2": "laptop", "172.16.0.3": "web", "172.16.0.4": "dynamic", "10.99.0.2": "web", "10.99.0.3": "manual",
			"172.31.252.2": shopDB, "172.20.0.64": blogApp,
		}},
		{"6624efa2", journal.Header{Node: "fca652346e8cd23aae2c775b47798954", Cluster: "a013324c519fa60a0567d80ca1d748f9"}, map[string]string{
			"172.16.0.2": laterWeb, "10.99.8.2": laterWeb, "172.31.252.2": laterDB, "172.31.248.2": laterApp,
		}},
		{"690196b6", journal.Header{Node: "996c17c4c3a9fc1acfb3d4caa2f30861", Cluster: "1d2d92b40088470b0b366d740a25e98a"}, map[string]string{
			"172.31.188.2": level4DB, "172.31.188.3": level4Web, "172.31.188.4": level4App, "172.31.180.2": level4App,
		}},
		{"d321ce5a", journal.Header{Node: "ac65a6c759b24d0fa305acd8d300563e", Cluster: "cb6ba321c0bbccf411b465d313189d46"}, map[string]string{
			"172.31.172.2": level5Web, "172.31.168.2": level5App,
		}},
		{"2efd1585", journal.Header{Node: "f44039fd347dd5f635dcb390399aca9c", Cluster: "ce291fde84ce2f12e52a74adcc3c1710"}, map[string]string{
			"10.79.252.2": connectedWeb, "10.79.252.3": connectedDB, "10.79.248.2": connectedSafe, "10.79.244.2": managedApp,
		}},
		{"a5a7b7d8/b", journal.Header{Node: "c1cb5fe07d4838d8463e8edd4beda0b3", Cluster: "c4868093fa73749368616c589b6bfb2d"}, map[string]string{
			"10.79.252.2": level6Web, "10.79.252.4": "nas", "10.79.252.5": "assistant",
		}},
		{"02bc79ec/b", journal.Header{Node: "a3dd3a5900e417747c427ffeb459c61f", Cluster: "55fac1c4189bfdb5fe20814ab1c6ccc7"}, map[string]string{
			"172.16.4.2": "blue-site", "172.16.4.3": "green-site", "172.16.4.4": "storage-files", "172.16.4.5": "archive-files", "172.16.4.7": "new-wiki",
		}},
		{"28fd888c/b", journal.Header{Node: "5b5f52be32bd54ac6a6238086f8c2832", Cluster: "e68186c32582f4fa125630f58d819130"}, map[string]string{
			"172.16.4.2": "blue-site", "172.16.4.3": "green-site", "172.16.4.4": "storage-files", "172.16.4.5": "archive-files", "172.16.4.6": "old-wiki",
			"172.16.4.8": "report", "172.16.4.9": "api-1", "172.16.4.10": "nas",
		}},
		{"17c3baa8/b", journal.Header{Node: "8c45b8e6dd779076c6882089abe09114", Cluster: "861265be77159c80ea613ff43214fb01"}, map[string]string{
			"172.16.4.2": "mq", "172.16.4.4": "report", "172.16.4.5": "nas", "172.16.4.6": "db", "172.16.4.7": "api-2",
		}},
	} {
		path := filepath.Join(t.TempDir(), "journal")
		if err := os.WriteFile(path, readReleased(t, tc.version, "journal"), 0o600); err != nil {
			t.Fatal(err)
		}
		j, found, err := journal.Open(path, journal.Options{Header: tc.header})
		if err != nil {
			t.Fatal(err)
		}
		if err := j.Close(); err != nil {
			t.Error(err)
		}
		got := map[string]string{}
		for _, r := range found.Records {
			if r.Op == journal.OpBind {
				got[r.Addr.String()] = r.Owner.ID
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" || found.Torn != 0 {
			t.Errorf("%s: %d bytes cut off; leases (-want +got):\n%s", tc.version, found.Torn, diff)
		}
	}
}

func TestReleasedBackup(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		version, cluster string
		index            uint64
	}{
		{"2bc412c", "580778fe2a826de4f67ea840fcb08a55", 20}, {"87043007", "b1e1629811c7269bf8ecc9b916902829", 29},
		{"6624efa2", "a013324c519fa60a0567d80ca1d748f9", 21}, {"690196b6", "1d2d92b40088470b0b366d740a25e98a", 24},
		{"d321ce5a", "cb6ba321c0bbccf411b465d313189d46", 19}, {"2efd1585", "ce291fde84ce2f12e52a74adcc3c1710", 22},
		{"a5a7b7d8", "c4868093fa73749368616c589b6bfb2d", 32}, {"02bc79ec", "55fac1c4189bfdb5fe20814ab1c6ccc7", 20},
		{"28fd888c", "e68186c32582f4fa125630f58d819130", 64}, {"17c3baa8", "861265be77159c80ea613ff43214fb01", 27},
	} {
		data := readReleased(t, tc.version, fmt.Sprintf("raft/backups/before-restore-%020d.snapshot", tc.index))
		info, err := SnapshotInspect(bytes.NewReader(data))
		if err != nil || info.Cluster != tc.cluster || info.Index != tc.index {
			t.Errorf("%s: SnapshotInspect = %+v, %v", tc.version, info, err)
		}
	}
}
