package peerapi

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stellar.io/stellar/api"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

var update = flag.Bool("update", false, "write docs/internals/authorization.md anew")

// procedures are those of all services that exist.
func procedures() []string {
	var out []string
	for _, f := range []protoreflect.FileDescriptor{
		peerv1.File_stellar_peer_v1_join_proto, peerv1.File_stellar_peer_v1_peer_proto,
		stellarv1.File_stellar_v1_agent_proto, stellarv1.File_stellar_v1_check_proto, stellarv1.File_stellar_v1_cluster_proto, stellarv1.File_stellar_v1_endpoints_proto,
		stellarv1.File_stellar_v1_ipam_proto, stellarv1.File_stellar_v1_nodes_proto, stellarv1.File_stellar_v1_raft_proto,
		stellarv1.File_stellar_v1_routes_proto, stellarv1.File_stellar_v1_attachments_proto, stellarv1.File_stellar_v1_trace_proto,
		stellarv1.File_stellar_v1_debug_proto, stellarv1.File_stellar_v1_clients_proto, stellarv1.File_stellar_v1_networks_proto,
		stellarv1.File_stellar_v1_connectivity_proto, stellarv1.File_stellar_v1_backups_proto, stellarv1.File_stellar_v1_ports_proto,
		stellarv1.File_stellar_v1_services_proto,
	} {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				out = append(out, fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(j).Name()))
			}
		}
	}
	return out
}

// A new procedure is denied until somebody has thought about it; this makes sure
// that somebody has, and that no rule outlives its procedure.
func TestEveryProcedureHasARule(t *testing.T) {
	t.Parallel()
	have := map[string]int{}
	for _, r := range rules {
		have[r.Procedure]++
	}
	all := append(procedures(), RaftProtocol, FollowProtocol)
	for _, p := range all {
		if have[p] != 1 {
			t.Errorf("%s has %d rules, want 1", p, have[p])
		}
		delete(have, p)
	}
	for p := range have {
		t.Errorf("%s has a rule and does not exist", p)
	}
	if len(all) < 40 {
		t.Errorf("only %d procedures found", len(all))
	}
}

// column is one of the table: callers that have the same rights.
type column struct {
	title string
	of    func(Rule) Grant
	who   []Caller
}

var columns = []column{
	{"server, Raft", func(r Rule) Grant { return r.ServerRaft }, []Caller{{Role: api.RoleServer, Raft: true}}},
	{"server", func(r Rule) Grant { return r.Server }, []Caller{{Role: api.RoleServer}}},
	{"node, Raft", func(r Rule) Grant { return r.NodeRaft }, []Caller{{Role: api.RoleNode, Raft: true}}},
	{"node", func(r Rule) Grant { return r.Node }, []Caller{{Role: api.RoleNode}}},
	{"router", func(r Rule) Grant { return r.Router }, []Caller{{Role: api.RoleRouter}}},
	{"none", func(r Rule) Grant { return r.Nobody }, []Caller{{}}},
	{"not known", func(r Rule) Grant { return r.Unknown }, outsiders(Unknown)},
	{"removed", func(r Rule) Grant { return r.Removed }, outsiders(Removed)},
}

// outsiders are callers that are no members, with every certificate that there is.
func outsiders(m Membership) []Caller {
	return []Caller{
		{Role: api.RoleServer, Raft: true, Membership: m}, {Role: api.RoleServer, Membership: m},
		{Role: api.RoleNode, Raft: true, Membership: m}, {Role: api.RoleNode, Membership: m}, {Role: api.RoleRouter, Membership: m},
	}
}

func TestAllowedIsTheTable(t *testing.T) {
	t.Parallel()
	for _, r := range rules {
		for _, c := range columns {
			for _, who := range c.who {
				if got := who.grant(r.Procedure); got != c.of(r) {
					t.Errorf("%s by %+v: %s, the table says %s", r.Procedure, who, got, c.of(r))
				}
			}
		}
		if r.Node > r.NodeRaft || r.NodeRaft > r.ServerRaft || r.Node > r.Server || r.Server > r.ServerRaft || r.Router > r.Node || r.Removed > r.Unknown || r.Unknown > r.Node {
			t.Errorf("%s: a lesser certificate may do more: %+v", r.Procedure, r)
		}
	}
	for _, c := range []struct {
		role string
		raft bool
		proc string
	}{
		{"king", true, RaftProtocol}, {api.RoleRouter, true, "/stellar.peer.v1.Peer/WatchSubnets"}, {"", true, RaftProtocol}, {"SERVER", true, "/stellar.v1.Agent/Status"},
		{api.RoleServer, true, "/stellar.v1.Agent/New"}, {api.RoleServer, true, ""}, {api.RoleServer, true, "/stellar.v1.Agent/Status/"},
		{api.RoleServer, true, "/stellar.v1.agent/status"},
	} {
		if (Caller{Role: c.role, Raft: c.raft}).grant(c.proc) != Deny {
			t.Errorf("%q (raft %t) may call %q", c.role, c.raft, c.proc)
		}
	}
}

// Each pair of caller and procedure, asked of the handler itself. Who is refused is so
// before the body is read.
func TestHandlerWalksTheTable(t *testing.T) {
	t.Parallel()
	for _, c := range columns {
		for _, who := range c.who {
			who.Node, who.Name = beta, "beta"
			t.Run(fmt.Sprintf("%s/%s,%t", c.title, who.Role, who.Raft), func(t *testing.T) { walk(t, c, who) })
		}
	}
}

func walk(t *testing.T, c column, who Caller) {
	var relayed []string
	h := Handler(Config{
		Backend: &fakeBackend{},
		Caller:  func(context.Context) (Caller, bool) { return who, who.Role != "" },
		Relay:   http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { relayed = append(relayed, r.URL.Path) }),
	})
	refused := func(path string) (bool, *httptest.ResponseRecorder) {
		relayed = nil
		body := strings.NewReader("{}")
		req := httptest.NewRequest(http.MethodPost, "/", body)
		req.URL.Path = path
		req.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, req)
		no := w.Code == http.StatusForbidden || w.Code == http.StatusServiceUnavailable
		if no && body.Len() != 2 {
			t.Errorf("%s: refused after its body was read", path)
		}
		return no, w
	}
	for _, r := range rules {
		if r.Procedure == RaftProtocol || r.Procedure == FollowProtocol {
			continue // not HTTP
		}
		// Without a certificate there is no way to Handler; JoinHandler has its own test.
		want := c.of(r) != Deny && who.Role != ""
		if no, w := refused(r.Procedure); no == want {
			t.Errorf("%s: HTTP %d %s, want let in: %t", r.Procedure, w.Code, w.Body, want)
		}
		if local := strings.HasPrefix(r.Procedure, "/stellar.v1."); (len(relayed) > 0) != (want && local) {
			t.Errorf("%s: relayed %q", r.Procedure, relayed)
		}
	}
	for _, path := range []string{"/", "/stellar.v1.Nodes/Remove/", "/stellar.v1.Nodes/../stellar.v1.Nodes/Remove", "//stellar.v1.Nodes/Remove", "/metrics"} {
		if no, w := refused(path); !no || len(relayed) > 0 {
			t.Errorf("path %s: HTTP %d", path, w.Code)
		}
	}
}

// docs/internals/authorization.md shows the same tables.
func TestDocumentation(t *testing.T) {
	t.Parallel()
	file := filepath.Join("..", "..", "docs", "internals", "authorization.md")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	got := string(text)
	for name, table := range map[string]string{"procedures": procedureTable(), "changes": changeTable(), "commands": commandTable(t)} {
		begin, end := "<!-- "+name+" -->\n", "<!-- end -->"
		head, rest, ok := strings.Cut(got, begin)
		old, tail, ok2 := strings.Cut(rest, end)
		if !ok || !ok2 {
			t.Fatalf("no table %q in %s", name, file)
		}
		if diff := cmp.Diff(table, old); diff != "" && !*update {
			t.Errorf("table %q is not that of the code (run with -update if that is meant):\n%s", name, diff)
		}
		got = head + begin + table + end + tail
	}
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// rightsTable is a Markdown table with one row for all names that have the same rights.
type rightsTable struct {
	rights []string // the cells after the first of each row, in the order of their first use
	names  map[string][]string
}

func (t *rightsTable) add(name string, cells ...string) {
	key := strings.Join(cells, " | ")
	if t.names == nil {
		t.names = map[string][]string{}
	}
	if t.names[key] == nil {
		t.rights = append(t.rights, key)
	}
	t.names[key] = append(t.names[key], name)
}

func (t *rightsTable) markdown(titles ...string) string {
	text := "| " + strings.Join(titles, " | ") + " |\n|" + strings.Repeat("---|", len(titles)) + "\n"
	for _, key := range t.rights {
		text += "| " + strings.Join(t.names[key], ", ") + " | " + key + " |\n"
	}
	return text
}

func procedureTable() string {
	var table rightsTable
	for _, r := range rules {
		var cells []string
		for _, c := range columns {
			cells = append(cells, c.of(r).String())
		}
		table.add("`"+strings.TrimPrefix(strings.TrimPrefix(r.Procedure, "/"), "stellar.")+"`", cells...)
	}
	return table.markdown(append([]string{"asked for"}, titles()...)...)
}

func titles() []string {
	var out []string
	for _, c := range columns {
		out = append(out, c.title)
	}
	return out
}

func changeTable() string {
	var table rightsTable
	for _, op := range changeOps {
		table.add(string(op), changeGrant(api.RoleServer, op).String(), changeGrant(api.RoleNode, op).String())
	}
	return table.markdown("change of Raft", "server", "node")
}

var changeOps = []raftstore.ChangeOp{
	raftstore.ChangeAdd, raftstore.ChangePromote, raftstore.ChangeDemote, raftstore.ChangeRemove, raftstore.ChangeTransfer,
}

func commandTable(t *testing.T) string {
	var table rightsTable
	line := func(title string, cmd ipam.Command) {
		server, _ := commandGrant(api.RoleServer, cmd)
		node, _ := commandGrant(api.RoleNode, cmd)
		table.add(title, server.String(), node.String())
	}
	for _, cmd := range commands(t) {
		switch name := commandName(cmd); cmd.(type) {
		case ipam.ReserveAddress:
			line(name+" of no node's block", ipam.ReserveAddress{})
			line(name+" in a node's subnet", ipam.ReserveAddress{Node: beta})
		case ipam.RegisterNode:
			line(name+" as a server", ipam.RegisterNode{Role: ipam.RoleServer})
			line(name+" as a node", ipam.RegisterNode{Role: ipam.RoleNode})
		case ipam.UnreserveAddress:
			line(name+" of no node's block", ipam.UnreserveAddress{})
			line(name+" in a node's subnet", ipam.UnreserveAddress{Node: beta})
		default:
			line(name, cmd)
		}
	}
	return table.markdown("command", "server", "node")
}
