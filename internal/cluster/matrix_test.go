package cluster

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/caller"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// somebody calls a node, with any certificate or none.
type somebody struct {
	name string
	cert *tls.Certificate // nil: none
	// column is that of the table in docs/internals/authorization.md which says what it may do, and
	// after the one after the change of rights; empty: no connection at all.
	column, after string
	mute          bool // a server without a vote, which Raft does not let call
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func certificate(ca *pki.CA, id pki.Identity) *tls.Certificate {
	key, csr, err := pki.NewKeyAndCSR(id)
	if err != nil {
		panic(err)
	}
	leaf := must(x509.ParseCertificate(must(ca.Sign(csr, id, time.Now(), time.Hour))))
	cert := must(tls.X509KeyPair(pki.EncodeCerts(leaf), must(key.MarshalPEM())))
	cert.Certificate = append(cert.Certificate, must(pki.ParseCerts(ca.CertPEM()))[0].Raw)
	return &cert
}

// refusals are how a node says that a caller may not ask.
var refusals = []string{"may not call", "was removed from the cluster", "is not a known member here"}

// ask calls a procedure and reports whether the node let the request in, whatever became
// of it then. A connection that has ended lets nothing in.
func ask(l *caller.Line, procedure string) (in, ended bool, answer string) {
	answer, err := l.Ask(procedure)
	if err != nil {
		return false, true, err.Error()
	}
	return !slices.ContainsFunc(refusals, func(r string) bool { return strings.Contains(answer, r) }), false, answer
}

// documented is the table of docs/internals/authorization.md: by procedure, then by column.
func documented(t *testing.T) map[string]map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "internals", "authorization.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ = bytes.Cut(text, []byte("<!-- procedures -->\n"))
	text, _, _ = bytes.Cut(text, []byte("<!-- end -->"))
	rows := strings.Split(strings.TrimSpace(string(text)), "\n")
	cells := func(row string) []string {
		list := strings.Split(strings.Trim(row, "| "), " | ")
		for i := range list {
			list[i] = strings.TrimSpace(list[i])
		}
		return list
	}
	titles, table := cells(rows[0]), map[string]map[string]string{}
	for _, row := range rows[2:] {
		c := cells(row)
		rights := map[string]string{}
		for i, title := range titles[1:] {
			rights[title] = c[i+1]
		}
		for name := range strings.SplitSeq(c[0], ", ") {
			procedure := strings.Trim(name, "`")
			if !strings.HasSuffix(procedure, "/1") {
				procedure = "/stellar." + procedure
			}
			table[procedure] = rights
		}
	}
	if len(table) < 60 {
		t.Fatalf("the table has %d procedures", len(table))
	}
	return table
}

// TestMatrix: everything that the port can be asked for, by everybody who can call, on
// connections of before and after a change of rights, at each remaining member. What is
// right says the documentation.
func TestMatrix(t *testing.T) {
	t.Parallel()
	table := documented(t)
	a := serveNode(t, "a", nil)
	b, c := serveNode(t, "b", a), serveNode(t, "c", a)
	a.awaitVoters(t, 3)
	node := func(digit, name string, role pki.Role, raft bool) pki.Identity {
		id := pki.Identity{Cluster: lone.Cluster, Node: ipam.NodeID(strings.Repeat(digit, 32)), Name: name, Role: role, Raft: raft}
		lone.Propose(t, a.p.Store, ipam.RegisterNode{Node: id.Node, Name: name, MachineID: name, Address: "127.0.0.1:1", Version: "1", Mode: ipam.ModeBridge, Role: role})
		return id
	}
	follower, removed, demoted := node("1", "follower", pki.RoleNode, false), node("2", "removed", pki.RoleNode, false), node("3", "demoted", pki.RoleServer, true)
	stranger := pki.Identity{Cluster: lone.Cluster, Node: ipam.NodeID(strings.Repeat("4", 32)), Name: "stranger", Role: pki.RoleServer, Raft: true}
	foreign := stranger
	foreign.Cluster = strings.Repeat("b", 32)
	matrix := func(at, other *served) []somebody {
		return []somebody{
			{name: "no certificate"},
			{name: "another cluster's", cert: certificate(must(pki.NewCA(foreign.Cluster, time.Now())), foreign)},
			{"a role node's", certificate(a.ca, follower), "node", "node", false},
			{"a server's", certificate(a.ca, other.CertIdentity(lone.Cluster, pki.RoleServer)), "server, Raft", "server, Raft", false},
			{"a removed node's", certificate(a.ca, removed), "node", "removed", false},
			{"a removed server's", certificate(a.ca, c.CertIdentity(lone.Cluster, pki.RoleServer)), "server, Raft", "removed", false},
			{"a demoted server's", certificate(a.ca, demoted), "server, Raft", "node, Raft", true},
			{"one that nobody knows", certificate(a.ca, stranger), "not known", "not known", false},
		}
	}
	var seats []*seat
	for _, m := range [][2]*served{{a, b}, {b, a}} {
		at := m[0]
		at.await(t, "the members", func() (ok bool) {
			at.p.Store.View(func(s *ipam.State) { _, ok = s.Node(demoted.Node) })
			return ok && at.p.Store.Stats().Voters == 3
		})
		for _, who := range matrix(at, m[1]) {
			s := &seat{at: at, who: who}
			t.Run("before/"+at.Identity().Name+"/"+who.name, func(t *testing.T) {
				s.line, s.raft = walkProtocols(t, at, who, who.column, table)
				if s.line != nil {
					walk(t, s.line, who.column, false, table)
				}
			})
			seats = append(seats, s)
		}
	}

	lone.Propose(t, a.leading(t, b).Store,
		ipam.RemoveNode{Node: removed.Node, Force: true}, ipam.RemoveNode{Node: c.Identity().ID, Force: true},
		ipam.RegisterNode{Node: demoted.Node, Name: demoted.Name, MachineID: demoted.Name, Address: "127.0.0.1:1", Version: "1", Mode: ipam.ModeBridge, Role: ipam.RoleNode})
	for _, s := range seats {
		s.at.await(t, "the change", func() (ok bool) {
			s.at.p.Store.View(func(st *ipam.State) {
				m, _ := st.Node(demoted.Node)
				ok = m.Role == ipam.RoleNode
			})
			return ok
		})
		t.Run("after/"+s.at.Identity().Name+"/"+s.who.name, func(t *testing.T) { s.changed(t, table) })
	}
	a.awaitVoters(t, 2) // the leader has taken c out of Raft
}

// seat is what somebody has open to a node, from before the change of rights.
type seat struct {
	at   *served
	who  somebody
	line *caller.Line
	raft net.Conn
}

// changed asks for everything after the change: on the old connections, then on new ones.
func (s *seat) changed(t *testing.T, table map[string]map[string]string) {
	if s.line != nil {
		walk(t, s.line, s.who.after, s.who.after == "removed", table)
		s.line.Close()
	}
	switch {
	case s.raft == nil:
	case table["stellar-raft/1"][s.who.after] == "no":
		wantEnd(t, s.raft)
	default:
		_ = s.raft.Close() // the node may have closed it
	}
	if line, raft := walkProtocols(t, s.at, s.who, s.who.after, table); line != nil {
		walk(t, line, s.who.after, false, table)
		line.Close()
		if raft != nil {
			_ = raft.Close() // nothing was sent
		}
	}
}

// leading returns the one that leads.
func (s *served) leading(t *testing.T, other *served) *Member {
	t.Helper()
	var p *Member
	s.await(t, "a leader", func() bool {
		for _, o := range []*served{s, other} {
			if o.p.Store.Stats().State == "leader" {
				p = o.p
			}
		}
		return p != nil
	})
	return p
}

// wantEnd waits until the node ends a connection.
func wantEnd(t *testing.T, conn net.Conn) {
	t.Helper()
	defer conn.Close()
	if !caller.Ended(conn, caller.Patience) {
		t.Error("the connection for Raft lives")
	}
}

// walkProtocols opens a connection for each protocol, and expects what the column says.
// It returns those for requests and for Raft, if they are let in.
func walkProtocols(t *testing.T, at *served, who somebody, column string, table map[string]map[string]string) (requests *caller.Line, raft net.Conn) {
	t.Helper()
	for _, proto := range []peer.Protocol{peer.Raft, peer.Follow, peer.API, peer.Join} {
		want := true
		switch {
		case proto == peer.Join: // its handler asks for a token, and for nothing else
		case column == "" || column == "removed":
			want = false
		case proto != peer.API:
			want = table[string(proto)][column] == "yes" && (proto != peer.Raft || !who.mute)
		}
		conn, err := caller.Open(at.address, string(proto), who.cert, at.p.Greeting())
		refused, _ := errors.AsType[*caller.RefusedError](err)
		if err != nil && refused == nil {
			t.Errorf("%s: %v", proto, err)
			continue
		}
		switch {
		case proto == peer.Raft && err == nil && !want: // just when no leader was heard
			wantEnd(t, conn)
			continue
		case (err == nil) != want:
			t.Errorf("%s: %v, want let in: %t", proto, err, want)
		}
		if told := proto == peer.API || proto == peer.Follow; column == "removed" && told && !strings.Contains(fmt.Sprint(err), ipam.ErrNodeRemoved.Error()) {
			t.Errorf("%s: a removed node is not told so: %v", proto, err)
		}
		switch {
		case err != nil:
		case proto == peer.API:
			requests = caller.NewLine(conn)
		case proto == peer.Raft:
			raft = conn
		case proto == peer.Join && who.cert == nil:
			joins := caller.NewLine(conn)
			walkJoin(t, joins, table)
			joins.Close()
		default:
			_ = conn.Close() // nothing was sent
		}
	}
	return requests, raft
}

// walk asks for each procedure. mayEnd: the node may end the connection meanwhile.
func walk(t *testing.T, l *caller.Line, column string, mayEnd bool, table map[string]map[string]string) {
	t.Helper()
	for procedure, columns := range table {
		if strings.HasSuffix(procedure, "/1") {
			continue
		}
		want := columns[column] != "no"
		in, ended, answer := ask(l, procedure)
		if ended && mayEnd {
			continue
		}
		if ended || in != want {
			t.Errorf("%s: %s, want let in: %t", procedure, answer, want)
		}
	}
}

// walkJoin asks for each procedure on a connection for joins, which has nothing but that.
func walkJoin(t *testing.T, l *caller.Line, table map[string]map[string]string) {
	t.Helper()
	for _, procedure := range []string{"/stellar.peer.v1.Peer/FetchState", "/stellar.v1.Cluster/CreateToken", "/stellar.peer.v1.Peer/CAKey"} {
		if _, _, answer := ask(l, procedure); !strings.HasPrefix(answer, "HTTP 404") || table[procedure]["none"] != "no" {
			t.Errorf("%s without a certificate: %s", procedure, answer)
		}
	}
}

// TestMatrixTokens: a token is judged when it is shown, at whichever member and however
// old the connection is, and the secret alone lets nobody in.
func TestMatrixTokens(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	b := serveNode(t, "b", a)
	machines := 0
	join := func(l *caller.Line, token pki.Token) error {
		machines++
		id := pki.Identity{Cluster: token.Cluster, Node: ipam.NodeID(fmt.Sprintf("%032x", machines)), Name: fmt.Sprint("m", machines), Role: token.Role}
		_, csr, err := pki.NewKeyAndCSR(id)
		if err != nil {
			t.Fatal(err)
		}
		_, err = peerapi.NewClient(l.HTTP, "http://node", "node").Join(t.Context(), peerapi.JoinRequest{
			TokenID: token.ID, Secret: [16]byte(token.Secret.Bytes()), CSR: csr, Node: id.Node, Name: id.Name, MachineID: id.Name,
			Address: "127.0.0.1:1", Version: string(ipam.VersionOf("1")), Mode: ipam.ModeBridge, Time: time.Now(), Follow: true,
		})
		return err
	}
	made := func() pki.Token {
		token := must(pki.NewToken(lone.Cluster, must(a.p.TLS.CAHash()), pki.RoleNode, time.Now().Add(time.Hour)))
		lone.Propose(t, a.p.Store, ipam.CreateToken{ID: token.ID, SecretHash: token.SecretHash(), Role: token.Role, Expires: token.Expires.Unix(), Now: time.Now().Unix()})
		return token
	}
	used, revoked := made(), made()
	foreign := must(pki.NewToken(lone.Cluster, must(a.p.TLS.CAHash()), pki.RoleNode, time.Now().Add(time.Hour)))
	mixed := made()
	mixed.Secret = foreign.Secret
	dial := func(at *served) *caller.Line {
		conn, err := caller.Open(at.address, string(peer.Join), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		l := caller.NewLine(conn)
		t.Cleanup(l.Close)
		return l
	}
	old := []*caller.Line{dial(a), dial(b)}
	if err := join(dial(a), used); err != nil {
		t.Fatal(err)
	}
	lone.Propose(t, a.p.Store, ipam.RevokeToken{ID: revoked.ID})
	for i, at := range []*served{a, b} {
		for age, l := range map[string]*caller.Line{"old": old[i], "new": dial(at)} {
			for name, tt := range map[string]struct {
				token pki.Token
				ok    bool
			}{
				"used": {used, false}, "revoked": {revoked, false}, "foreign": {foreign, false}, "another's secret": {mixed, false}, "right": {made(), true},
			} {
				if err := join(l, tt.token); (err == nil) != tt.ok {
					t.Errorf("%s token, %s connection to %s: %v", name, age, at.Identity().Name, err)
				}
			}
		}
	}
}
