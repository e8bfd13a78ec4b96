//go:build release

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
)

const (
	// respondPort is where each generated container runs `probe respond`.
	respondPort = "7000"
	// respondControl is where `probe respond` resolves names with its container's resolver.
	respondControl = "127.0.0.1:7099"
	// retransmitInterval is the time after which an unanswered datagram is sent again. It equals TCP's initial timeout.
	retransmitInterval = time.Second
)

// entryPoint is an entry point of both Traefiks. Its port is published.
type entryPoint struct{ name, port, protocol string }

var (
	webEntryPoint  = entryPoint{"web", "80", "tcp"}
	tcpEntryPoints = []entryPoint{{"tcp1", "7001", "tcp"}, {"tcp2", "7002", "tcp"}}
	udpEntryPoints = []entryPoint{{"udp1", "7003", "udp"}, {"udp2", "7004", "udp"}}
)

// namesakeRequest is a request to a host's Traefik from outside, or a request of a container to a name.
type namesakeRequest struct {
	host       int                // the index of the host of the Traefik or of the client
	client     *namesakeContainer // nil for a request to Traefik
	entryPoint entryPoint
	name       string // the HTTP host name, or the name that the client resolves
	path       string
}

// entryPointRequest returns the request to an entry point for TCP or UDP, whose router ignores the host name.
func entryPointRequest(host int, e entryPoint) namesakeRequest {
	return namesakeRequest{host: host, entryPoint: e, name: "any.test", path: "/"}
}

// arrival says that a request has reached a container.
type arrival struct {
	container string // the container's ID
	password  string // the password that a login has accepted; empty if there was no login
}

// reachResult is everything that a request reaches, with any password and at any address of its name. The zero value
// means that the request has no route, or that the name has no address.
type reachResult struct {
	arrivals []arrival // sorted
	failure  string    // describes a route or an address that has led to no container
}

func (o *reachResult) add(a arrival) {
	if !slices.Contains(o.arrivals, a) {
		o.arrivals = append(o.arrivals, a)
		slices.SortFunc(o.arrivals, func(a, b arrival) int { return strings.Compare(a.String(), b.String()) })
	}
}

func (o reachResult) works() bool { return len(o.arrivals) > 0 }

// equal reports whether both results have the same arrivals and no failure.
func (o reachResult) equal(other reachResult) bool {
	return o.failure == "" && other.failure == "" && slices.Equal(o.arrivals, other.arrivals)
}

func (o reachResult) reaches(c *namesakeContainer) bool {
	return slices.ContainsFunc(o.arrivals, func(a arrival) bool { return a.container == c.id })
}

func (o reachResult) needsPassword() bool {
	return o.works() && !slices.ContainsFunc(o.arrivals, func(a arrival) bool { return a.password == "" })
}

// losesLoginOf reports whether o admits a password, or a visitor without one, that an earlier result has refused.
func (o reachResult) losesLoginOf(earlier reachResult) bool {
	wasRefused := func(a arrival) bool {
		return !slices.ContainsFunc(earlier.arrivals, func(e arrival) bool { return e.password == a.password })
	}
	return earlier.needsPassword() && slices.ContainsFunc(o.arrivals, wasRefused)
}

func (o reachResult) without(c *namesakeContainer) reachResult {
	return reachResult{arrivals: slices.DeleteFunc(slices.Clone(o.arrivals), func(a arrival) bool { return a.container == c.id })}
}

func (o reachResult) union(other reachResult) (both reachResult) {
	for _, a := range slices.Concat(o.arrivals, other.arrivals) {
		both.add(a)
	}
	return both
}

func (a arrival) String() string {
	if a.password == "" {
		return a.container
	}
	return a.container + " with password " + a.password
}

func (o reachResult) String() string {
	var parts []string
	for _, a := range o.arrivals {
		parts = append(parts, a.String())
	}
	if o.failure != "" {
		parts = append(parts, "a failure ("+o.failure+")")
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, " and ")
}

// containerIDPattern matches namesakeContainer.id at the start of a reply.
var containerIDPattern = regexp.MustCompile(`^\w+#\d+`)

// namespaceDialer connects from inside a network namespace. Its timeout covers a connection's whole use.
type namespaceDialer struct {
	enter   func(func() error) error
	timeout time.Duration
}

// enterProcess returns a function that runs its argument in the network namespace of a process.
func enterProcess(pid string) func(func() error) error {
	return func(do func() error) error {
		ns, err := os.Open("/proc/" + pid + "/ns/net")
		if err != nil {
			return err
		}
		defer ns.Close()
		return nsx.Do(netns.NsHandle(ns.Fd()), do)
	}
}

func (d namespaceDialer) dial(_ context.Context, network, address string) (conn net.Conn, err error) {
	err = d.enter(func() (err error) {
		conn, err = net.DialTimeout(network, address, d.timeout)
		return err
	})
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(d.timeout))
}

// exchange sends a text by TCP, and returns the first part of the reply. The reply is empty if the server just hangs up.
func (d namespaceDialer) exchange(address, text string) (string, error) {
	conn, err := d.dial(context.Background(), "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, text); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(io.LimitReader(conn, 512))
	return string(reply), err
}

// exchangeDatagram sends a text by UDP, and returns the reply. Like TCP, it retransmits from the same port, because
// Traefik discards the first datagram of a session if it gets no processor time for 300 ms.
func (d namespaceDialer) exchangeDatagram(address, text string) (string, error) {
	conn, err := d.dial(context.Background(), "udp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	reply := make([]byte, 512)
	for remaining := d.timeout; remaining > 0; remaining -= retransmitInterval {
		if err := conn.SetDeadline(time.Now().Add(min(remaining, retransmitInterval))); err != nil {
			return "", err
		}
		var n int
		if _, err = io.WriteString(conn, text); err == nil {
			n, err = conn.Read(reply)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return string(reply[:n]), err
		}
	}
	return "", os.ErrDeadlineExceeded
}

// callName resolves a name in a container, and connects to each address.
func (d namespaceDialer) callName(name string) (o reachResult) {
	addresses, err := d.exchange(respondControl, "lookup "+name+"\n")
	if err != nil || strings.HasPrefix(addresses, "error") {
		return reachResult{failure: fmt.Sprintf("lookup: %q, %v", addresses, err)}
	}
	for address := range strings.FieldsSeq(addresses) {
		reply, err := d.exchange(net.JoinHostPort(address, respondPort), "")
		if id := containerIDPattern.FindString(reply); id != "" {
			o.add(arrival{container: id})
		} else {
			o.failure = fmt.Sprintf("%s: %v", address, err)
		}
	}
	return o
}

// sampleServers repeats a request until it has seen all servers of a load balancer. A rotation among more than n servers
// shows more than n of them in any 2n+1 consecutive requests. The function request returns a container's ID, or an empty
// text to end the series.
func sampleServers(request func() string) []string {
	var ids []string
	for count := 0; count < 2*len(ids)+1; count++ {
		id := request()
		if id == "" {
			break
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// callUDP sends datagrams to an entry point, each from a new port.
func (d namespaceDialer) callUDP(address string) (o reachResult) {
	ids := sampleServers(func() string {
		reply, _ := d.exchangeDatagram(address, "who") // A missing route and a failure look alike.
		return containerIDPattern.FindString(reply)
	})
	for _, id := range ids {
		o.add(arrival{container: id})
	}
	return o
}

// callHTTP requests a page without a password. If a login refuses that request, callHTTP tries every password.
func (d namespaceDialer) callHTTP(address, hostName, path string) (o reachResult) {
	var refused bool
	try := func(password string) {
		ids := sampleServers(func() string {
			status, body, err := d.get(address, hostName, path, password)
			id := containerIDPattern.FindString(body)
			switch {
			case id != "":
			case status == http.StatusUnauthorized:
				refused = true
			case status == http.StatusForbidden, status == http.StatusTeapot, status == http.StatusInternalServerError:
				// Traefik admits nobody, for example because the server of a forward authentication is stopped.
			case status != http.StatusNotFound:
				o.failure = fmt.Sprintf("status %d, %v", status, err)
			}
			return id
		})
		for _, id := range ids {
			o.add(arrival{container: id, password: password})
		}
	}
	try("")
	if !refused {
		return o
	}
	for _, password := range passwordPool {
		try(password)
	}
	return o
}

func (d namespaceDialer) get(address, hostName, path, password string) (status int, body string, err error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return 0, "", err
	}
	request.Host = hostName
	if password != "" {
		request.SetBasicAuth(loginUser, password)
	}
	transport := &http.Transport{DialContext: d.dial, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = response.Body.Close() }() // A failed Close loses no data, because the body is only read.
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}
