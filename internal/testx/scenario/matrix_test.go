package scenario

import (
	"fmt"
	"testing"
)

// kindOf returns the client of a container, with the kind of its Docker network, or the kind of another source.
func kindOf(w *World, s Source) string {
	if s.Kind != FromContainer {
		return string(s.Kind)
	}
	c := w.Containers[s.Index]
	network := w.Networks[c.Networks[0]]
	if c.Client == DockerBridge {
		return fmt.Sprintf("%s, internal %t", network.Docker, network.Internal)
	}
	return string(c.Client)
}

func destinationOf(w *World, p Path) string {
	switch {
	case p.Program.Kind != "":
		return "a program: " + kindOf(w, p.Program)
	case p.Forwarded:
		return "a forwarded port"
	case p.At != AtContainer:
		return "a published port"
	}
	return kindOf(w, Source{FromContainer, p.To})
}

func pathKindOf(w *World, p Path) string {
	from, to := w.NodeOf(p.From), w.Host(p)
	switch {
	case from == to:
		return "local"
	case w.SameSite(from, to):
		return "direct"
	case w.relayed(from, to):
		return "relay"
	}
	return "tunnel"
}

// TestMatrixCoversEverything checks that each kind of sender on a node probes each kind of destination over each kind
// of path, and that the model specifies nearly all outcomes.
func TestMatrixCoversEverything(t *testing.T) {
	w := Matrix()
	paths, unspecified := w.AllPaths(), 0
	probed := map[[3]string]bool{}
	for _, p := range paths {
		switch {
		case w.Reach(p) == Unspecified:
			unspecified++
		case p.From.Kind != FromInternet && p.At != AtInternet:
			probed[[3]string{kindOf(w, p.From), destinationOf(w, p), pathKindOf(w, p)}] = true
		}
	}
	if unspecified*100 > len(paths) {
		t.Errorf("%d of %d paths are unspecified", unspecified, len(paths))
	}
	containers := []string{string(Ctr), string(DockerPlain)}
	for _, kind := range []DockerKind{Managed, Connected} {
		containers = append(containers, fmt.Sprint(kind, ", internal true"), fmt.Sprint(kind, ", internal false"))
	}
	senders := append([]string{string(FromGuest), string(FromHost)}, containers...)
	destinations := append([]string{"a program: host", "a published port", "a forwarded port", string(External)}, containers...)
	for _, from := range senders {
		for _, to := range destinations {
			for _, path := range []string{"direct", "tunnel", "relay"} {
				if !probed[[3]string{from, to, path}] {
					t.Errorf("nothing is sent from %s to %s by a %s path", from, to, path)
				}
			}
		}
	}
}

// TestTable has examples for each item of the list in security.md, and for the paths that no item names.
func TestTable(t *testing.T) {
	w := Matrix()
	got := map[string]string{}
	for _, p := range w.AllPaths() {
		outcome := w.Expect(p)
		got[w.DescribePath(p)] = map[Verdict]string{
			Allowed:   fmt.Sprint(outcome.Origin.At, " of ", w.DescribeSource(outcome.Origin.Of)),
			Forbidden: "forbidden",
		}[outcome.Verdict]
	}
	for path, want := range map[string]string{
		"managed-a to managed-d at address in front, tcp/7000":          "address of managed-a",
		"ctr-a to connected-b at address in apps, tcp/7000":             "address of ctr-a",
		"ctr-a to connected-b at address in apps, udp/7000":             "forbidden",
		"ctr-b to host-b at LAN address, tcp/7100":                      "address of ctr-b",
		"ctr-b to host-c at LAN address, tcp/7100":                      "LAN address of host-b",
		"ctr-b to host-c at cluster address, tcp/7100":                  "address of ctr-b",
		"ctr-b to host-c at cluster address, tcp6/7100":                 "forbidden",
		"managed-a to host-b at cluster address, tcp/7100":              "forbidden",
		"ctr-exit-b to the internet, udp":                               "public address of host-a",
		"ctr-internal-b to the internet, udp":                           "forbidden",
		"ctr-a to laptop at cluster address, tcp/7100":                  "forbidden",
		"connected-b to host-b at link-local gateway, tcp/7100":         "forbidden",
		"connected-b to host-b at Docker bridge in apps, tcp/7100":      "Docker address of connected-b",
		"host-b to host-d at cluster address, tcp/7100":                 "cluster address of host-b",
		"laptop to host-d at cluster address, tcp/7100":                 "cluster address of laptop",
		"neighbor-b to connected-b at address in apps, tcp/7000":        "second link of neighbor-b",
		"stranger to connected-a at address in apps, tcp/7000":          "forbidden",
		"stranger to connected-d at public address of node a, tcp/9050": "public address of stranger",
		"ctr-exit-a to connected-d at LAN address of node a, tcp/9050":  "forbidden",
		"connected-a to connected-d at LAN address of node a, tcp/9050": "transit address of host-a",
		"guest-a to managed-b at LAN address of node a, tcp/9000":       "public address of host-a",
	} {
		if got[path] != want {
			t.Errorf("%s: got %q, want %q", path, got[path], want)
		}
	}
}
