package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"
)

// useDiscovery creates a network with discovery, and starts a container in it on each node. The
// returned function checks that each node's discovery socket lists all these containers.
func useDiscovery(t *testing.T, nodes []*node) (check func()) {
	t.Helper()
	const network = "public"
	nodes[0].cli("network", "create", network, "--discovery")
	var want []string
	for _, n := range nodes {
		n.followed(network)
		want = append(want, "/"+n.in(network, unique("listed-"+n.name)).Container)
	}
	slices.Sort(want)
	check = func() {
		t.Helper()
		for _, n := range nodes {
			n.eventually("the discovery socket of "+n.name+" lists all containers", func() error {
				got, err := n.discoveredNames(network)
				if err == nil && !slices.Equal(got, want) {
					err = fmt.Errorf("got %v, want %v", got, want)
				}
				return err
			})
		}
	}
	check()
	return check
}

// discoveredNames returns the sorted container names at the network's discovery socket. It needs no Docker client.
func (n *node) discoveredNames(network string) ([]string, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.discoverySocket(network))
	}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://docker/containers/json")
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // The body is only read, so a failed Close loses nothing.
	var containers []struct{ Names []string }
	if err := json.NewDecoder(resp.Body).Decode(&containers); err != nil {
		return nil, fmt.Errorf("decode the response with status %d: %w", resp.StatusCode, err)
	}
	var names []string
	for _, c := range containers {
		names = append(names, c.Names...)
	}
	slices.Sort(names)
	return names, nil
}
