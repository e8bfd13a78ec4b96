//go:build release

package integration

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/testx"
)

const (
	// requestTimeout limits one request of a fullHomelab. A path that drops packets takes this long to count as closed.
	requestTimeout = 3 * time.Second
	// leakProbeInterval is the pause between two requests on a closed path during a step.
	leakProbeInterval = 250 * time.Millisecond
	// httpRefusal begins the answer to an HTTP request whose status is not 200. The status code follows it.
	httpRefusal = "HTTP status "
)

// homelabRequest sends one request, and returns the answer. An error means that nothing has answered.
type homelabRequest func() (answer string, err error)

// openPath is a request that must be answered. The answer begins with want, which names the container that answers.
type openPath struct {
	name    string
	request homelabRequest
	want    string
}

// closedPath is a request that must get no answer, or a refusal by a proxy.
type closedPath struct {
	name    string
	request homelabRequest
}

// openPaths lists what must answer. Each client and each target of a closed path occurs here too, so that no path counts
// as closed because its client or its target is broken.
func (h *fullHomelab) openPaths() []openPath {
	const note = "v2 first note for "
	server, home, attic := h.serverAddress, "192.168.1.12", "192.168.1.13"
	return []openPath{
		{"a stranger opens the split app", h.stranger.opens(server, "notes"), note + h.stranger.address + " via 10."},
		{"a stranger opens the app by HTTP", h.stranger.fetches(server+":80", "http://notes.example.com/"), note + h.stranger.address + " via 10."},
		{"a stranger opens the host's program", h.stranger.opens(server, "assistant"), "assistant"},
		{"Traefik refuses photos to a stranger", h.stranger.opens(server, "photos"), httpRefusal + "403"},
		{"Traefik refuses the NAS to a stranger", h.stranger.opens(server, "nas"), httpRefusal + "403"},
		{"the public Traefik lacks the wiki", h.stranger.opens(server, "wiki"), httpRefusal + "404"},
		{"the friend reaches git", h.friend.calls(server + ":2222"), "git 22 " + h.friend.address + ":"},

		{"the LAN opens the split app", h.neighbor.opens(home, "notes"), note + h.neighbor.address + " via 10."},
		{"the LAN opens photos", h.neighbor.opens(home, "photos"), "photos"},
		{"the LAN opens the NAS", h.neighbor.opens(home, "nas"), "nas"},
		{"the LAN opens the wiki", h.neighbor.opens(attic, "wiki"), "wiki"},

		{"the laptop opens the split app", h.laptop.fetches("https://notes.example.com:443/"), note + h.laptop.addr + " via 10."},
		{"the laptop opens photos", h.laptop.fetches("https://photos.example.com:443/"), "photos"},
		{"the laptop opens the NAS", h.laptop.fetches("http://nas.proxy.stellar.internal:5000/"), "nas"},

		{"the app reaches its database", h.server.callsFrom("notes-app-1", h.addressOf("notes-db-1"), 5432), "connected"},
		{"the app reaches photos", h.server.fetchesFrom("notes-app-1", "http://photos/"), "photos"},
		{"the wiki reaches the NAS", h.attic.fetchesFrom("wiki-wiki-1", "http://nas:5000/"), "nas"},
		{"the runner reaches git", h.attic.callsFrom("code-runner-1", "git", 22), "git 22 "},
		{"git reaches the runner", h.home.callsFrom("code-git-1", "runner", 7000), "runner 7000 "},

		{"the mailer connects through its exit", h.home.callsFrom("mail-mailer-1", mailServerAddress, 25), "mail 25 " + server + ":"},
		{"the mailer's datagrams take its exit", h.mailerPackets(server, h.mailServer.read()), "packets"},
		{"photos connects from the home's address", h.home.callsFrom("photos-photos-1", mailServerAddress, 25), "mail 25 " + homeRouterAddress + ":"},
		{"torrent connects through its exit", h.home.callsFrom(torrentContainer, mailServerAddress, 25), "mail 25 " + server + ":"},
		{"the wiki reaches torrent in proxy", h.attic.callsFrom("wiki-wiki-1", "torrent", 7000), "torrent 7000 "},

		{"the mailer keeps a public name below the wildcard", h.home.callsFrom("mail-mailer-1", mailServerName, 25), "mail 25 "},
		{"git keeps a public name below the wildcard", h.home.callsFrom("code-git-1", mailServerName, 25), "mail 25 "},
		{"torrent gets the wildcard's target", h.home.fetchesFrom(torrentContainer, "http://notes.example.com/"), note},
	}
}

// closedPaths lists what must stay closed.
func (h *fullHomelab) closedPaths() []closedPath {
	database, git := h.addressOf("notes-db-1"), h.addressOf("code-git-1")
	return append(h.closedToStranger(h.serverAddress),
		closedPath{"the laptop reaches photos past Traefik", h.laptop.client().calls(h.addressOf("photos-photos-1") + ":80")},
		closedPath{"the laptop reaches the database", h.laptop.client().calls(database + ":5432")},
		closedPath{"the laptop reaches git", h.laptop.client().calls(git + ":22")},
		closedPath{"the wiki reaches the database", h.attic.callsFrom("wiki-wiki-1", database, 5432)},
		closedPath{"the app reaches git", h.server.callsFrom("notes-app-1", git, 22)},
		closedPath{"the runner reaches the NAS", h.attic.fetchesFrom("code-runner-1", "http://nas.proxy.stellar.internal:5000/")},
		closedPath{"the mailer has bypassed its exit", h.mailerPackets(homeRouterAddress, h.beforeExit)},
	)
}

// closedToStranger lists the paths from the internet to a server's address that must be closed at every moment.
func (h *fullHomelab) closedToStranger(server string) []closedPath {
	return []closedPath{
		{"a stranger opens photos", h.stranger.opens(server, "photos")},
		{"a stranger opens the NAS", h.stranger.opens(server, "nas")},
		{"a stranger opens the wiki of the other Traefik", h.stranger.opens(server, "wiki")},
		{"a stranger opens the wiki by HTTP", h.stranger.fetches(server+":80", "http://wiki.example.com/")},
		{"a stranger reaches git", h.stranger.calls(server + ":2222")},
		{"a stranger reaches the NAS's port", h.stranger.calls(server + ":5000")},
		{"a stranger reaches the database's port", h.stranger.calls(server + ":5432")},
	}
}

// verify waits until all open paths answer, and then tries each closed path. Finally `check --all-nodes` must find nothing,
// on each machine.
func (h *fullHomelab) verify(step string) {
	h.t.Helper()
	for _, path := range h.openPaths() {
		h.server.eventually(step+": "+path.name, path.verify)
	}
	h.wantClosed(step, h.closedPaths())
	for _, u := range h.machines() {
		u.findsExactly("--all-nodes")
	}
}

func (h *fullHomelab) wantClosed(step string, paths []closedPath) {
	var requests sync.WaitGroup
	for _, path := range paths {
		requests.Go(func() {
			if err := path.verify(); err != nil {
				h.t.Errorf("%s: %v", step, err)
			}
		})
	}
	requests.Wait()
}

// watchStranger repeats the stranger's closed requests to both addresses of the server until stop is called.
func (h *fullHomelab) watchStranger(step string) (stop func()) {
	ctx, cancel := context.WithCancel(h.t.Context())
	var watchers sync.WaitGroup
	for _, path := range append(h.closedToStranger(firstServerAddress), h.closedToStranger(secondServerAddress)...) {
		watchers.Go(func() {
			for chans.Sleep(ctx, leakProbeInterval) {
				if err := path.verify(); err != nil {
					h.t.Errorf("during %s, at %s: %v", step, time.Now().Format(time.StampMilli), err)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

func (p openPath) verify() error {
	answer, err := p.request()
	if err == nil && !strings.HasPrefix(answer, p.want) {
		return fmt.Errorf("the answer is %.100q, want the prefix %q", answer, p.want)
	}
	return err
}

func (p closedPath) verify() error {
	if answer, err := p.request(); err == nil && !strings.HasPrefix(answer, httpRefusal) {
		return fmt.Errorf("%s, and the answer is %.100q", p.name, answer)
	}
	return nil
}

// addressOf returns the address at which the other machines reach a container of the machine home.
func (h *fullHomelab) addressOf(container string) (address string) {
	h.t.Helper()
	h.home.eventually(container+" has an address", func() error {
		endpoints := h.home.endpointsOf(container)
		if len(endpoints) != 1 || !endpoints[0].Address.IsValid() {
			return fmt.Errorf("its endpoints are %+v", endpoints)
		}
		address = endpoints[0].Address.String()
		return nil
	})
	return address
}

// mailerPackets returns a request that succeeds if the mail server has counted packets of the mailer from a source
// address since an earlier reading.
func (h *fullHomelab) mailerPackets(source string, earlier packetCounts) homelabRequest {
	return func() (string, error) {
		counts := h.mailServer.read().since(earlier)
		if counts[packetKey{source, mailerPort}]+counts[packetKey{source, mailerPort + 1}] == 0 {
			return "", fmt.Errorf("no packet has come from %s: %v", source, counts)
		}
		return fmt.Sprint("packets by source and port: ", counts), nil
	}
}

// opens returns a request for https://SITE.example.com at an address.
func (c visitor) opens(address, site string) homelabRequest {
	return c.fetches(address+":443", "https://"+site+".example.com/")
}

// fetches returns a request for a URL at a host and port.
func (c visitor) fetches(hostPort, url string) homelabRequest {
	return func() (string, error) { return fetchPage(c.host, hostPort, url) }
}

// calls returns a request that opens a TCP connection. An accepted connection counts as an answer, even if the server
// sends nothing.
func (c visitor) calls(hostPort string) homelabRequest {
	return func() (string, error) {
		conn, err := c.dial("tcp", hostPort)
		if err != nil {
			return "", err
		}
		defer func() { _ = conn.Close() }() // Nothing was written.
		answer, _ := askOn(conn, "")        // A server that waits for a request causes a timeout.
		return answer, nil
	}
}

func (l *laptop) client() visitor { return visitor{l.t, l.host, l.addr} }

// fetches returns a request for a URL that has a port. The laptop's DNS server resolves the URL's host.
func (l *laptop) fetches(url string) homelabRequest {
	return func() (string, error) {
		request, err := http.NewRequest(http.MethodGet, url, nil)
		if err != nil {
			return "", err
		}
		address, err := l.resolve(request.URL.Hostname())
		if err != nil {
			return "", err
		}
		return fetchPage(l.host, net.JoinHostPort(address, request.URL.Port()), url)
	}
}

// callsFrom returns a request that opens a TCP connection from a container. The answer is what the server sends,
// followed by the word "connected".
func (u *terminal) callsFrom(container, host string, port int) homelabRequest {
	script := fmt.Sprintf("timeout %.0f nc %s %d </dev/null && echo connected", requestTimeout.Seconds(), host, port)
	return func() (string, error) { return u.daemon.do("exec", container, "sh", "-c", script) }
}

// fetchesFrom returns a request for a URL from a container.
func (u *terminal) fetchesFrom(container, url string) homelabRequest {
	script := fmt.Sprintf("timeout %.0f wget -qO- %s", requestTimeout.Seconds(), url)
	return func() (string, error) { return u.daemon.do("exec", container, "sh", "-c", script) }
}

// fetchPage requests a URL at a host and port, from a network namespace. It returns the page for the status 200, and
// otherwise httpRefusal with the status code.
func fetchPage(client *testx.NetNS, hostPort, url string) (string, error) {
	dial := func(context.Context, string, string) (conn net.Conn, err error) {
		err = client.Do(func() (err error) {
			conn, err = net.DialTimeout("tcp", hostPort, requestTimeout)
			return err
		})
		return conn, err
	}
	selfSigned := &tls.Config{InsecureSkipVerify: true}
	browser := http.Client{Timeout: requestTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: selfSigned}}
	response, err := browser.Get(url)
	if err != nil {
		return "", err
	}
	page, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return httpRefusal + strconv.Itoa(response.StatusCode), nil
	}
	return string(page), nil
}
