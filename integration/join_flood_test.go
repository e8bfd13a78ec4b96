//go:build release

package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// floodVerb has this program send wrong joins: address, a token of the cluster whose secret
// is not shown, requests a second, and a count. It prints one line when that many requests have
// ended, and stops when twice as many have ended and its standard input is closed.
const floodVerb = "flood-joins"

// flood is what became of them.
type flood struct {
	Sent, Admitted int
}

const (
	floodWaiting = 2000 // requests that wait for their answers at most
	floodRanges  = 3000 // host ranges of every 20th request
)

// floodJoins is the process. It runs in the namespace that it calls from.
func floodJoins(args []string, out io.Writer) error {
	token, err := pki.ParseToken(args[1])
	if err != nil {
		return err
	}
	each, _ := strconv.Atoi(args[2])
	count, _ := strconv.Atoi(args[3])
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	enough := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		<-enough
		cancel()
	}()
	idle := make(chan *http.Client, floodWaiting)
	places := make(chan struct{}, floodWaiting)
	var f flood
	var mu sync.Mutex // guards f
	var calls sync.WaitGroup
	began := time.Now()
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(each))))
		places <- struct{}{}
		calls.Go(func() {
			defer func() { <-places }()
			var hc *http.Client
			select {
			case hc = <-idle:
			default:
				hc = peer.JoinClient(token, args[0])
			}
			calling, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			_, err := peerapi.NewClient(hc, "https://"+args[0], "a").Join(calling, wrongJoin(token, i))
			idle <- hc
			mu.Lock()
			defer mu.Unlock()
			switch f.Sent++; f.Sent {
			case count:
				_, _ = fmt.Fprintln(out, "flooding")
			case 2 * count:
				close(enough)
			}
			if err == nil {
				f.Admitted++
			}
		})
	}
	calls.Wait()
	return json.NewEncoder(out).Encode(f)
}

// wrongJoin is the i-th request, by a machine of its own and with a secret that is wrong;
// by turns the token's id is wrong, too, and some have many host ranges.
func wrongJoin(token pki.Token, i int) peerapi.JoinRequest {
	node := ipam.NodeID(fmt.Sprintf("%032x", i+1))
	id := pki.Identity{Cluster: token.Cluster, Node: node, Name: fmt.Sprint("x", i), Role: pki.RoleServer, Raft: true}
	r := peerapi.JoinRequest{
		TokenID: token.ID, Secret: [16]byte{1, byte(i), byte(i >> 8)}, Node: node, Name: id.Name, Address: "192.0.2.254:9640",
		Mode: ipam.ModeBridge, Time: time.Now(), CSR: floodCSR(id),
	}
	if i%4 > 1 {
		r.TokenID = fmt.Sprintf("%016x", i)
	}
	for j := range floodRanges * (i % 20 / 19) {
		r.HostRanges = append(r.HostRanges, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(j >> 8), byte(j), 0}), 24))
	}
	return r
}

// floodCSR is the same for all: it is never looked at.
var floodCSR = func() func(pki.Identity) []byte {
	var once sync.Once
	var csr []byte
	return func(id pki.Identity) []byte {
		once.Do(func() { _, csr, _ = pki.NewKeyAndCSR(id) })
		return csr
	}
}()

// TestWrongJoinsCostNothing: wrong joins from one address leave no entry in Raft and at most one
// log line a second. A machine at another address joins meanwhile, at the leader and at a member
// that passes it on.
func TestWrongJoinsCostNothing(t *testing.T) {
	t.Parallel()
	nodes := startClusterAndSpares(t, 4, 2)
	for i := range 2 {
		joinDuringFlood(t, nodes[:2+i], nodes[i], nodes[2+i], 100, 100)
	}
}

// joinDuringFlood has joiner join at one of the members, whose first is the leader, after count
// wrong joins and while more arrive.
func joinDuringFlood(t testing.TB, members []*node, at, joiner *node, perSecond, count int) {
	t.Helper()
	a := members[0]
	if len(members) > 2 { // of two one votes
		awaitVoters(t, members)
	}
	token, right := a.token(), a.token()
	a.eventually("the last join has written its entries", func() error {
		index := a.raftIndex()
		time.Sleep(time.Second)
		if now := a.raftIndex(); now != index {
			return fmt.Errorf("the log has grown from %d to %d", index, now)
		}
		return nil
	})
	began, index, lines := time.Now(), a.raftIndex(), a.logLines()

	args := []string{os.Args[0], floodVerb, at.address(), token, fmt.Sprint(perSecond), fmt.Sprint(count)}
	cmd, start := a.outside.Command(args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	out := bufio.NewReader(stdout)
	if _, err := out.ReadString('\n'); err != nil {
		t.Fatalf("the flood has not started: %v", err)
	}
	entries := a.raftIndex() - index
	if ticks := uint64(time.Since(began)/(10*time.Second)) + 1; entries > ticks {
		t.Errorf("at %s: %d Raft entries, of which the clock has made %d at most", at.name, entries, ticks)
	}
	answer, err := joiner.tryJoin(at, right)
	if err != nil {
		t.Errorf("a right join at %s: %v %s", at.name, err, answer)
	}
	var f flood
	if err := errors.Join(stdin.Close(), json.NewDecoder(out).Decode(&f), cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	if f.Admitted > 0 {
		t.Errorf("at %s: %d of %d were admitted", at.name, f.Admitted, f.Sent)
	}
	const ofTheRightJoin = 12 // lines about a new member, its routes and its place in Raft
	if logged, most := a.logLines()-lines, int(time.Since(began).Seconds())+1+ofTheRightJoin; logged > most {
		t.Errorf("at %s: %d log lines, at most %d\n%s", at.name, logged, most, a.tail())
	}
	t.Logf("at %s: %d wrong joins in %s", at.name, f.Sent, time.Since(began).Round(time.Millisecond))
}

func (n *node) logLines() int {
	data, _ := os.ReadFile(n.log)
	return strings.Count(string(data), "\n")
}

func init() { verbs[floodVerb] = func(args []string) error { return floodJoins(args, os.Stdout) } }
