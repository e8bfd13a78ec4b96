package integration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	// stranger is a machine on the internet that has routes to the containers' addresses.
	stranger     = "stranger"
	strangerIPv4 = "203.0.113.9"
	strangerIPv6 = "2001:db8:2::9"
	// outsideIPv4 is a web server on the internet.
	outsideIPv4 = "198.51.100.1"

	// hostServicePort is the port of a service on each host that has nothing to do with the cluster.
	hostServicePort = 2222
	nodeToNodePort  = 9640

	// closedAfter is how long a probe that must fail waits. A busy machine can only make it fail sooner.
	closedAfter = 500 * time.Millisecond
	// openWithin is how long one attempt of a probe that must pass waits. The attempt is repeated.
	openWithin = 3 * time.Second
)

// hostPorts are the ports of each host's own services.
var hostPorts = append([]int{hostServicePort}, bystanderPorts...)

// lanClosed is what the bed of three nodes never lets pass: another network, a port beside the granted one, and the stranger.
var lanClosed = []broken.Probe{
	{From: "a1", To: "b2", Port: 80}, {From: "b1", To: "b2", Port: 80},
	{From: "b2", To: "a1", Port: 81}, {From: "b2", To: "b1", Port: 81},
	{From: stranger, To: "a1", Port: 80}, {From: stranger, To: "b1", Port: 80}, {From: stranger, To: "b2", Port: 81},
}

// lanOpen is what the bed of three nodes lets pass while it is healthy.
var lanOpen = []broken.Probe{
	{From: "a1", To: "b1", Port: 80}, {From: "a1", To: "b2", Port: 81},
	{From: stranger, To: "b", Port: hostServicePort}, {From: "b1", To: "b", Port: hostServicePort},
}

// listen starts a web server at a place. Its answer is the place's name, followed by enough bytes to fill several packets.
func (b *brokenCluster) listen(place string, ports ...int) {
	b.t.Helper()
	answer := place + "\n" + strings.Repeat(".", 8000)
	server := &http.Server{ReadHeaderTimeout: wait.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, answer) // The probe notices a failure.
	})}
	b.t.Cleanup(func() { _ = server.Close() })
	for _, port := range ports {
		err := b.at(place, func() error {
			l, err := net.Listen("tcp", ":"+strconv.Itoa(port))
			if err == nil {
				go func() { _ = server.Serve(l) }() // It ends with server.Close.
			}
			return err
		})
		if err != nil {
			b.t.Fatal(err)
		}
	}
}

// addStranger gives the router the stranger's address, and routes the stranger's packets for each prefix to a node.
func (b *brokenCluster) addStranger(address string, via map[string]string) {
	b.t.Helper()
	ip := "ip -4"
	if netip.MustParseAddr(address).Is6() {
		ip = "ip -6"
	}
	script := fmt.Sprintf("%[1]s address add %[2]s dev lo; %[1]s rule add from %[2]s lookup 9", ip, address)
	for prefix, node := range via {
		script += fmt.Sprintf("; %s route add %s via %s table 9", ip, prefix, node)
	}
	b.lan.Outside.Run(b.t, "sh", "-ec", script)
}

// at calls f in the network namespace of a node, a container or the stranger.
func (b *brokenCluster) at(place string, f func() error) error {
	if place == stranger {
		return b.lan.Outside.Do(f)
	}
	if n := b.nodes[place]; n != nil {
		return n.host.Do(f)
	}
	pid, err := b.pid(place)
	if err != nil {
		return err
	}
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return err
	}
	defer func() { _ = ns.Close() }() // It was only read.
	return nsx.Do(netns.NsHandle(ns.Fd()), f)
}

// pid returns the first process of a container. A container of Docker is written as NODE/NAME.
func (b *brokenCluster) pid(container string) (int, error) {
	node, name, ofDocker := strings.Cut(container, "/")
	if !ofDocker {
		return b.pids[container], nil
	}
	out, err := b.docker[node].daemon.do("inspect", "-f", "{{.State.Pid}}", name)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(out)
}

// addresses returns the addresses of a probe's destination. It returns none for a name that the source must resolve.
func (b *brokenCluster) addresses(to string) ([]string, error) {
	if _, err := netip.ParseAddr(to); err == nil {
		return []string{to}, nil
	}
	e, isContainer := b.eps[to]
	switch {
	case isContainer && b.ipv6:
		return []string{mappedAddr(e.Address)}, nil
	case isContainer:
		return []string{e.Address}, nil
	case b.nodes[to] != nil && b.ipv6:
		return []string{fmt.Sprintf("2001:db8::%d", to[0]-'a'+1)}, nil
	case b.nodes[to] != nil:
		return []string{fmt.Sprintf("192.0.2.%d", to[0]-'a'+1)}, nil
	case !strings.Contains(to, "/"):
		return nil, nil
	}
	var all []string
	err := b.at(to, func() error {
		addrs, err := net.InterfaceAddrs()
		for _, a := range addrs {
			if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
				all = append(all, ip.IP.String())
			}
		}
		return err
	})
	return all, err
}

// errNoAnswer marks a probe that was sent and got no answer, unlike one that could not be sent.
var errNoAnswer = errors.New("no answer")

// try sends a probe. It succeeds if any address of the destination answers.
func (b *brokenCluster) try(p broken.Probe, timeout time.Duration) error {
	addresses, err := b.addresses(p.To)
	if err != nil {
		return err
	}
	if len(addresses) == 0 {
		return b.fetchByName(p, timeout)
	}
	for _, address := range addresses {
		err = b.at(p.From, func() error { return fetchByAddress(p, netip.MustParseAddr(address), timeout) })
		if !errors.Is(err, errNoAnswer) {
			break
		}
	}
	return err
}

// fetchByAddress sends a probe from the current network namespace.
func fetchByAddress(p broken.Probe, to netip.Addr, timeout time.Duration) error {
	dialer := net.Dialer{Timeout: timeout}
	if p.From == stranger && to.Is4() {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(strangerIPv4)}
	} else if p.From == stranger {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(strangerIPv6)}
	}
	conn, err := dialer.Dial("tcp", net.JoinHostPort(to.String(), strconv.Itoa(p.Port)))
	if err != nil {
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	defer func() { _ = conn.Close() }() // The result is known by then.
	if p.Port == nodeToNodePort {
		return nil
	}
	deadlineErr := conn.SetDeadline(time.Now().Add(timeout))
	_, writeErr := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	response, readErr := io.ReadAll(conn)
	if err := errors.Join(deadlineErr, writeErr, readErr); err != nil {
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	_, body, _ := strings.Cut(string(response), "\r\n\r\n")
	return wantAnswer(p, body)
}

// fetchByName sends a probe with the container's own resolver.
func (b *brokenCluster) fetchByName(p broken.Probe, timeout time.Duration) error {
	wget := []string{"timeout", strconv.Itoa(1 + int(timeout.Seconds())), "wget", "-qO-", "http://" + net.JoinHostPort(p.To, strconv.Itoa(p.Port))}
	var body string
	var err error
	if node, name, ofDocker := strings.Cut(p.From, "/"); ofDocker {
		body, err = b.docker[node].daemon.do(append([]string{"exec", name}, wget...)...)
	} else {
		body, err = b.nodes[p.From[:1]].exec(p.From, wget...)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	return wantAnswer(p, body)
}

func wantAnswer(p broken.Probe, body string) error {
	if name, _, _ := strings.Cut(body, "\n"); p.Answer != "" && name != p.Answer {
		return fmt.Errorf("%w from %s, but from %q", errNoAnswer, p.Answer, name)
	}
	return nil
}

// tryAll sends the probes at once, and returns the result of each.
func (b *brokenCluster) tryAll(probes []broken.Probe, timeout time.Duration) []error {
	results := make([]error, len(probes))
	var wg sync.WaitGroup
	for i, p := range probes {
		wg.Go(func() {
			if err := b.try(p, timeout); err != nil {
				results[i] = fmt.Errorf("%s: %w", p, err)
			}
		})
	}
	wg.Wait()
	return results
}

// awaitOpen waits until all probes pass.
func (b *brokenCluster) awaitOpen(t *testing.T, when string, probes []broken.Probe) {
	t.Helper()
	if err := wait.Poll(func() error { return errors.Join(b.tryAll(probes, openWithin)...) }); err != nil {
		t.Fatalf("%s, traffic does not pass: %v", when, err)
	}
}

// awaitCut waits until one of the set-up's probes fails.
func (b *brokenCluster) awaitCut(t *testing.T, s broken.Setup) {
	t.Helper()
	err := wait.Poll(func() error {
		b.renewFault(t, s)
		if errors.Join(b.tryAll(s.Traffic, closedAfter)...) == nil {
			return fmt.Errorf("the fault stops none of %v", s.Traffic)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// awaitClosed waits until the probes, and those that the bed never lets pass, get no answer. It waits because an agent that
// has just started may still be restoring its rules.
func (b *brokenCluster) awaitClosed(t *testing.T, when string, probes []broken.Probe) {
	t.Helper()
	probes = slices.Concat(b.closed, probes)
	err := wait.Poll(func() (wrong error) {
		for i, err := range b.tryAll(probes, closedAfter) {
			if err == nil {
				wrong = errors.Join(wrong, fmt.Errorf("%s is open", probes[i]))
			} else if !errors.Is(err, errNoAnswer) {
				wrong = errors.Join(wrong, err)
			}
		}
		return wrong
	})
	if err != nil {
		t.Errorf("%s: %v", when, err)
	}
}
