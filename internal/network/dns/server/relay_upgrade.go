package server

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
)

// This file passes the relays to a new version of the server, without losing a query.
//
// The new server inherits the UDP sockets. Docker's replies arrive on those sockets too, and only the process that has asked
// can deliver a reply. So the old server stops reading first, and passes its unanswered queries on. New queries wait in the
// sockets meanwhile.
//
// The new server gets new TCP sockets from the agent, because two processes cannot share an outgoing TCP socket; see
// dnsrelay.Dialer. The old server serves TCP until then; see dnsrelay.OpenTCP for how the new listener takes over.

const (
	// relaysEnv is set for a server that inherits relays. Descriptor firstRelayFD then holds a JSON list of exportedRelay, and
	// the following descriptors are their sockets.
	relaysEnv    = "STELLAR_DNS_RELAYS"
	firstRelayFD = 6
	// lingerTime is how long a replaced server serves its relays' TCP sockets.
	lingerTime = 5 * time.Second
)

// exportedRelay is the state of a relay that the next server needs. Earlier releases read and write only the configuration.
type exportedRelay struct {
	*control.Relay
	Unanswered []clientQuery `json:"unanswered,omitempty"`
}

// clientQuery is a container's query by UDP.
type clientQuery struct {
	Message []byte         `json:"message"`
	From    netip.AddrPort `json:"from"`
}

// inheritedRelay is a relay received from the previous server process.
type inheritedRelay struct {
	exportedRelay
	socket *net.UDPConn
}

// pause makes the present relays stop reading their UDP sockets, and returns these relays.
func (rs *relays) pause() []*relay {
	paused := rs.all()
	for _, r := range paused {
		_ = r.socket.SetReadDeadline(time.Unix(1, 0)) // A closed socket has no reader.
	}
	for _, r := range paused {
		r.reading.Wait()
	}
	return paused
}

// resume undoes pause.
func (rs *relays) resume(ctx context.Context, paused []*relay) {
	for _, r := range paused {
		_ = r.socket.SetReadDeadline(time.Time{}) // The reader of a closed socket ends at once.
		r.startReading(ctx)
	}
}

// linger keeps the TCP sockets of the relays in service for lingerTime, if a new server has inherited the relays. It first
// closes the relays that the new server has not inherited, so that the agent can open their port again.
func (rs *relays) linger() {
	handedOver := rs.handedOver.Load()
	if handedOver == nil || len(*handedOver) == 0 {
		return
	}
	for _, r := range rs.all() {
		if !slices.Contains(*handedOver, r) {
			rs.drop(r)
		}
	}
	for end := time.Now().Add(lingerTime); time.Now().Before(end); time.Sleep(dnsrelay.HeartbeatInterval) {
		for _, r := range *handedOver {
			r.heartbeat()
		}
	}
}

// exportRelays returns the files that a replacement server inherits, starting at descriptor firstRelayFD. The caller must
// close them, even after an error.
func exportRelays(paused []*relay) (files []*os.File, err error) {
	fd, err := unix.MemfdCreate("relays", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	files = []*os.File{os.NewFile(uintptr(fd), "relays")}
	var states []exportedRelay
	for _, r := range paused {
		if file, err := duplicate(r.socket); err == nil { // The socket may have been closed in the meantime.
			files, states = append(files, file), append(states, exportedRelay{Relay: r.config.Load(), Unanswered: r.unanswered()})
		}
	}
	return files, json.NewEncoder(files[0]).Encode(states)
}

// unanswered returns the container's queries that wait for Docker's reply.
func (r *relay) unanswered() (queries []clientQuery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.pending {
		if p.from.IsValid() {
			queries = append(queries, clientQuery{Message: p.raw, From: p.from})
		}
	}
	return queries
}

// inheritRelays restores the relays that the previous server process exported. It skips relays that it cannot restore,
// because the agent registers them again.
func inheritRelays() (list []inheritedRelay) {
	file := os.NewFile(firstRelayFD, "relays")
	defer func() { _ = file.Close() }() // The file was only read.
	var states []exportedRelay
	if json.NewDecoder(io.NewSectionReader(file, 0, 1<<30)).Decode(&states) != nil {
		return nil
	}
	for i, state := range states {
		if socket, err := udpSocket(os.NewFile(uintptr(firstRelayFD+1+i), "relay")); err == nil {
			list = append(list, inheritedRelay{state, socket})
		}
	}
	return list
}

// inherit starts the relays of the previous server, and repeats their unanswered queries. It registers all relays before any
// of them answers, because an answer depends on the relays of the client's neighbours.
func (rs *relays) inherit(ctx context.Context, s *Server, inherited []inheritedRelay) {
	registered := make([]*relay, len(inherited))
	for i, old := range inherited {
		registered[i] = rs.register(s, old.Relay, old.socket)
	}
	for i, r := range registered {
		r.startReading(ctx, inherited[i].Unanswered...)
	}
}
