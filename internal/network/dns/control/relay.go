package control

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/dnsrelay"
)

// Relay describes a container of Docker whose queries for 127.0.0.11 come to this server; see package dnsrelay. The server
// answers the cluster's names, and passes each other query to Docker's server, inside the container's namespace.
type Relay struct {
	Owner     string     `json:"owner"`     // as in Host
	Namespace uint64     `json:"namespace"` // the inode of its network namespace
	Client    netip.Addr `json:"client"`    // its first lease
	// DockerNames are the names that Docker has for it, sorted, in lower case.
	DockerNames []string          `json:"dockerNames,omitempty"`
	Links       []DockerLink      `json:"links,omitempty"`
	Failover    dnsrelay.Failover `json:"-"` // for a container without Docker's server
	// StrayAddrs are Docker's addresses of a stray copy of a compose service. No other container gets them in an answer.
	StrayAddrs []netip.Addr `json:"strayAddrs,omitempty"`
}

// DockerLink is a container's place in a Docker network that is a part of a Stellar network.
type DockerLink struct {
	Network       string     `json:"network"`
	DockerNetwork string     `json:"dockerNetwork"`
	Lease         netip.Addr `json:"lease"`
	Addr          netip.Addr `json:"addr"` // that Docker has picked
}

// DockerNetwork returns the container's Docker network that is a part of a Stellar network, or "".
func (r *Relay) DockerNetwork(network string) string {
	for _, link := range r.Links {
		if link.Network == network {
			return link.DockerNetwork
		}
	}
	return ""
}

// DockerHas reports whether a name, in lower case and with its last dot, is among the DockerNames.
func (r *Relay) DockerHas(name string) bool {
	_, found := slices.BinarySearch(r.DockerNames, strings.TrimSuffix(name, "."))
	return found
}

const relayTimeout = time.Second

// ErrNoServer is returned by SetRelay when no server listens, or an earlier version does.
var ErrNoServer = errors.New("the DNS server takes no sockets now")

// SetRelay describes a relay to the server. It calls open if the server lacks the socket.
func (c *Client) SetRelay(ctx context.Context, r Relay, open func() (*net.UDPConn, error)) error {
	return c.passSockets(ctx, PathRelay, r, func(send func(...int) error) error {
		socket, err := open()
		if err != nil {
			return err
		}
		defer func() { _ = socket.Close() }() // the server has its own descriptor
		raw, err := socket.SyscallConn()
		if err != nil {
			return err
		}
		controlErr := raw.Control(func(fd uintptr) { err = send(int(fd)) })
		return errors.Join(controlErr, err)
	})
}

// SetRelayTCP must be called after SetRelay. It calls open if the server lacks the relay's TCP sockets, and closes the descriptors.
func (c *Client) SetRelayTCP(ctx context.Context, r Relay, open func() ([]int, error)) error {
	return c.passSockets(ctx, PathRelayTCP, Relay{Owner: r.Owner, Namespace: r.Namespace}, func(send func(...int) error) error {
		fds, err := open()
		if err == nil {
			err = send(fds...)
		}
		for _, fd := range fds {
			err = errors.Join(err, unix.Close(fd))
		}
		return err
	})
}

// passSockets posts a relay, and calls withSockets if the server asks for descriptors.
func (c *Client) passSockets(ctx context.Context, path string, r Relay, withSockets func(send func(...int) error) error) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://dns"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: c.path})
	if errors.Is(err, unix.EAGAIN) { // the server exists, and its backlog is full
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoServer, err)
	}
	defer func() { _ = conn.Close() }() // the server's confirmation is what counts
	if err := errors.Join(conn.SetDeadline(time.Now().Add(relayTimeout)), request.Write(conn)); err != nil {
		return err
	}
	answers := bufio.NewReader(conn)
	response, err := http.ReadResponse(answers, request)
	if err != nil {
		return err
	}
	if err := response.Body.Close(); err != nil || response.StatusCode == http.StatusOK {
		return err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("%w: %s", ErrNoServer, response.Status)
	}
	err = withSockets(func(fds ...int) error {
		_, _, err := conn.WriteMsgUnix([]byte{0}, unix.UnixRights(fds...), nil)
		return err
	})
	if err != nil {
		return err
	}
	_, err = answers.ReadByte()
	return err
}
