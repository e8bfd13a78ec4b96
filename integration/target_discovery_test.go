//go:build release

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/wait"
)

// BenchmarkTargetDiscovery measures two durations:
//   - The time from a container's start until Traefik routes requests to it.
//   - The time to list 200 containers through the discovery socket, compared with dockerd.
//
// Only ten of the containers run. This favours dockerd in the comparison.
func BenchmarkTargetDiscovery(b *testing.B) {
	const containers, starts = 200, 10
	pair := newDiscoveryPair(b)
	pair.startTraefik()
	for i := range containers {
		pair.home.docker(append([]string{"create"}, routedApp(fmt.Sprint("app", i))[2:]...)...)
	}
	var delays []time.Duration
	for i := range starts {
		name := fmt.Sprint("app", i)
		time.Sleep(time.Second)
		pair.home.docker("start", name)
		for begin := time.Now(); pair.visit("https://"+name+".example.com/") != name; time.Sleep(10 * time.Millisecond) {
			if time.Since(begin) > wait.Timeout {
				b.Fatalf("%s gets no route", name)
			}
		}
		routed := time.Now()
		started, err := time.Parse(time.RFC3339Nano, pair.home.docker("inspect", "-f", "{{.State.StartedAt}}", name))
		if err != nil {
			b.Fatal(err)
		}
		delays = append(delays, routed.Sub(started))
	}
	bench.Check(b, "a container's start at home → Traefik on the server routes to it, slowest of 10", slices.Max(delays).Seconds(), "s", bench.Limit{Goal: 1, Less: true})

	ours, dockers := alternateListings(b, listing{pair.server.discoverySocket("public"), containers + 1}, listing{pair.home.daemon.socket(), containers})
	bench.Time(b, "list and inspect 200 containers", ours)
	bench.Time(b, "the same with dockerd", dockers)
	bench.Check(b, "discovery / dockerd", ours.Seconds()/dockers.Seconds(), "×", bench.Limit{Floor: 1, Less: true})
}

// BenchmarkTargetDiscoveryGrowth measures how the listing time grows from 200 to 2,000 containers. It uses synthetic
// container records, because 2,000 real containers do not fit on one machine.
func BenchmarkTargetDiscoveryGrowth(b *testing.B) {
	few, many := alternateListings(b, serveGenerated(b, 200), serveGenerated(b, 2000))
	bench.Time(b, "list and inspect 2,000 containers", many)
	bench.Check(b, "2,000 containers / 200 containers", many.Seconds()/few.Seconds(), "×", bench.Limit{Floor: 20, Goal: 12, Less: true})
}

func serveGenerated(b *testing.B, count int) listing {
	var containers []*dockerapi.Container
	for i := range count {
		c := &dockerapi.Container{
			ID: fmt.Sprintf("%064x", i), Name: fmt.Sprint("app", i), State: dockerapi.Running, Labels: map[string]string{},
			Address: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}),
		}
		for label := range 15 {
			c.Labels[fmt.Sprint("traefik.http.routers.app.option", label)] = c.ID
		}
		containers = append(containers, c)
	}
	server := dockerapi.Server{List: dockerapi.NewList()}
	server.List.Set(dockerapi.Network{Name: "public"}, containers)
	l, err := net.Listen("unix", filepath.Join(b.TempDir(), "docker.sock"))
	if err != nil {
		b.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Run(b.Context(), l) }) // An error from Run shows up as failed client requests.
	b.Cleanup(serving.Wait)
	return listing{l.Addr().String(), count}
}

// listing is a benchmark target: a socket that serves Docker's API, and the number of containers that it must list.
type listing struct {
	socket string
	count  int
}

// alternateListings measures the two sockets in alternation, and returns the median time of each socket.
func alternateListings(b *testing.B, first, second listing) (time.Duration, time.Duration) {
	const rounds = 11
	var ofFirst, ofSecond []time.Duration
	for range rounds {
		ofFirst, ofSecond = append(ofFirst, first.measure(b)), append(ofSecond, second.measure(b))
	}
	slices.Sort(ofFirst)
	slices.Sort(ofSecond)
	return ofFirst[rounds/2], ofSecond[rounds/2]
}

// measure lists and inspects all containers over one connection, as Traefik does after each event.
func (l listing) measure(b *testing.B) time.Duration {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", l.socket) }
	client := http.Client{Transport: &http.Transport{DialContext: dial}}
	defer client.CloseIdleConnections()
	get := func(path string) []byte {
		resp, err := client.Get("http://docker" + path)
		if err != nil {
			b.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != http.StatusOK {
			b.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
		return body
	}
	begin := time.Now()
	var list []struct{ ID string }
	if err := json.Unmarshal(get("/containers/json?all=1"), &list); err != nil || len(list) != l.count {
		b.Fatalf("got %d containers, want %d: %v", len(list), l.count, err)
	}
	for _, c := range list {
		get("/containers/" + c.ID + "/json")
	}
	return time.Since(begin)
}
