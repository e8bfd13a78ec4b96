package feeder

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// runFeeder feeds the server at socket from a new cluster's state until the test ends.
func runFeeder(t *testing.T, socket string) *store {
	s := &store{t: t, state: ipam.New()}
	s.feeder = NewFeeder(FeederConfig{Socket: socket, Read: s.Read, Current: func() bool { return true }, Logger: slog.New(slog.DiscardHandler)})
	(&agentBed{store: s}).form()
	s.setRecord("first", "192.0.2.1")
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = s.feeder.Run(t.Context()) }) // always nil
	t.Cleanup(tasks.Wait)
	return s
}

func (s *store) setRecord(name, value string) {
	s.apply(ipam.Set{Key: ipam.SettingName + name, Value: value})
}

// proxyLines passes the connections of the socket from on to the socket to. It calls edit with each
// line that a client sends.
func proxyLines(t *testing.T, from, to string, edit func([]byte)) {
	l, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	context.AfterFunc(t.Context(), func() { _ = l.Close() }) // ends Accept
	tasks.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", to)
			if err != nil {
				t.Error(err, client.Close())
				return
			}
			// An error in either direction ends both.
			end := func() { _, _ = client.Close(), server.Close() }
			tasks.Go(func() { _, _ = io.Copy(client, server); end() })
			tasks.Go(func() {
				defer end()
				for lines := bufio.NewReader(client); ; {
					line, err := lines.ReadBytes('\n')
					edit(line)
					if _, werr := server.Write(line); err != nil || werr != nil {
						return
					}
				}
			})
		}
	})
}

// TestBadUpdateIsResent: after an update that is lost or damaged, the agent sends the whole zone.
func TestBadUpdateIsResent(t *testing.T) {
	t.Parallel()
	for kind, damage := range map[string]func([]byte){
		"lost":    func(line []byte) { copy(line, bytes.Repeat([]byte(" "), len(line))) },
		"damaged": func(line []byte) { line[0] = '?' },
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			server, stop := serveControl(t, filepath.Join(dir, "s"))
			t.Cleanup(stop)
			hit := make(chan struct{})
			var done atomic.Bool
			proxyLines(t, filepath.Join(dir, "p"), filepath.Join(dir, "s"), func(line []byte) {
				if bytes.Contains(line, []byte("second")) && !done.Swap(true) {
					damage(line)
					close(hit)
				}
			})
			becomes := func(name, want string) {
				wait.Until(t, name+" is answered", func() error {
					if got := dnstest.Values(server.Zone().Resolve(dns.Question{Name: name + "." + zone.Domain, Qtype: dns.TypeA}, addr("172.16.0.9")).RRs); got != want {
						return fmt.Errorf("%q", got)
					}
					return nil
				})
			}
			s := runFeeder(t, filepath.Join(dir, "p"))
			becomes("first", "192.0.2.1")
			s.setRecord("second", "192.0.2.2")
			<-hit
			s.setRecord("third", "192.0.2.3")
			becomes("third", "192.0.2.3")
			becomes("second", "192.0.2.2")
		})
	}
}

// TestOnlyChangedRecordIsSent checks that a new record causes no update with all records.
func TestOnlyChangedRecordIsSent(t *testing.T) {
	t.Parallel()
	socket, updates := filepath.Join(t.TempDir(), "s"), make(chan zone.Update, 16)
	mux := http.NewServeMux()
	mux.HandleFunc(control.PathStatus, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"protocol":%d}`, control.Protocol) })
	mux.HandleFunc(control.PathFeed, func(_ http.ResponseWriter, r *http.Request) {
		for lines := json.NewDecoder(r.Body); ; {
			var u zone.Update
			if lines.Decode(&u) != nil {
				return
			}
			updates <- u
		}
	})
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	s := runFeeder(t, socket)
	<-updates // the whole zone
	s.setRecord("second", "192.0.2.2")
	if u := <-updates; len(u.Records) != 0 || len(u.ChangedRecords) != 1 || u.Machines != nil {
		t.Errorf("got %+v", u)
	}
}
