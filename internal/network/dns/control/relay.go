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
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
)

// Relay describes a Docker container whose queries to 127.0.0.11 are redirected to Stellar's DNS server; see package
// dnsrelay. The server answers queries for the cluster's names. It passes all other queries to Docker's embedded DNS
// server inside the container's network namespace.
type Relay struct {
	Owner     string     `json:"owner"`     // NAMESPACE/CONTAINER, as in zone.Host.Owner
	Namespace uint64     `json:"namespace"` // the inode of the container's network namespace
	Client    netip.Addr `json:"client"`    // the container's first Stellar address
	// DockerNames are the names that Docker's DNS server resolves for this container, sorted and in lower case.
	DockerNames []string          `json:"dockerNames,omitempty"`
	Links       []DockerLink      `json:"links,omitempty"`
	Failover    dnsrelay.Failover `json:"-"` // a fallback resolver; set only if the container does not use Docker's DNS
	// StrayAddrs lists the container's Docker-assigned addresses to hide from DNS answers. It is set only for a
	// container on the wrong machine: the data of its compose service is elsewhere. Other containers must not connect
	// to such a container.
	StrayAddrs []netip.Addr `json:"strayAddrs,omitempty"`
	// Pins is set if the container has read Docker addresses from a discovery socket.
	Pins []Pin `json:"pins,omitempty"`
}

// Pin is a Docker address at which the firewall lets a discovery client reach only one container. If that container
// restarts, the DNS server must confirm its new bridge port; see bridgepin.Probe.
type Pin struct {
	Addr      netip.Addr `json:"addr"`
	Container string     `json:"container"` // the short ID
}

// ShortID returns the short ID of the relay's container.
func (r *Relay) ShortID() string { return dockerstate.ShortID(path.Base(r.Owner)) }

// DockerLink pairs one of a container's Docker networks with the corresponding Stellar network. Lease is the
// container's address in the Stellar network, and Addr is its address in the Docker network.
type DockerLink struct {
	Network       string     `json:"network"`
	DockerNetwork string     `json:"dockerNetwork"`
	Lease         netip.Addr `json:"lease"`
	Addr          netip.Addr `json:"addr"` // the address that Docker assigned
	// Connected is true if an existing Docker network was connected to the cluster. In such a network, Addr is invalid until
	// Docker has saved the container's address.
	Connected bool `json:"connected,omitempty"`
}

// DockerNetwork returns the name of the Docker network that connects the container to the given Stellar network, or ""
// if there is none.
func (r *Relay) DockerNetwork(network string) string {
	for _, link := range r.Links {
		if link.Network == network {
			return link.DockerNetwork
		}
	}
	return ""
}

// HasLink reports whether one of the container's Docker networks has a corresponding Stellar network.
func (r *Relay) HasLink(dockerNetwork string) bool {
	return slices.ContainsFunc(r.Links, func(l DockerLink) bool { return l.DockerNetwork == dockerNetwork })
}

// DockerHas reports whether name is in DockerNames. name must be in lower case, and may end with a dot.
func (r *Relay) DockerHas(name string) bool {
	_, found := slices.BinarySearch(r.DockerNames, strings.TrimSuffix(name, "."))
	return found
}

const relayTimeout = time.Second

// ErrNoServer is returned by SetRelay and SetRelayTCP when no DNS server is listening.
var ErrNoServer = errors.New("the DNS server takes no sockets now")

// SetRelay sends a relay's configuration to the server. If the server does not have the relay's UDP socket yet,
// SetRelay calls open and passes the new socket to the server.
func (c *Client) SetRelay(ctx context.Context, r Relay, open func() (*net.UDPConn, error)) error {
	return c.passSockets(ctx, PathRelay, r, func(send func(...int) error) error {
		socket, err := open()
		if err != nil {
			return err
		}
		defer func() { _ = socket.Close() }() // Close cannot affect the server, which gets its own descriptor.
		raw, err := socket.SyscallConn()
		if err != nil {
			return err
		}
		controlErr := raw.Control(func(fd uintptr) { err = send(int(fd)) })
		return errors.Join(controlErr, err)
	})
}

// SetRelayTCP passes a relay's TCP sockets to the server, and must be called after SetRelay. It calls open only if the
// server does not have the sockets yet, and closes the descriptors after sending them.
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

// RemoveRelay makes the server answer a container's outstanding queries, and then close the container's sockets.
func (c *Client) RemoveRelay(ctx context.Context, owner string) error {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	defer c.Close()
	_, err := c.call(ctx, http.MethodDelete, PathRelay+"?owner="+url.QueryEscape(owner), nil)
	return err
}

// passSockets posts r to the given path of the DNS server. If the server replies that it needs the container's sockets,
// passSockets calls withSockets to send their file descriptors.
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
	defer func() { _ = conn.Close() }() // a failed close does not affect the handover
	if err := errors.Join(conn.SetDeadline(time.Now().Add(c.RelayTimeout)), request.Write(conn)); err != nil {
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
		return fmt.Errorf("the DNS server refused the container: %s", response.Status)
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
