package dns

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// The server has no privileges, so the agent opens each relay's socket and passes it on. A server passes all
// of them to its successor.

const (
	// pathRelay takes a Relay by POST. A server that lacks its socket answers 101, then reads the
	// descriptor with one byte, and confirms with another.
	pathRelay    = "/relay"
	relayTimeout = time.Second
	maxRelayJSON = 1 << 20
	// relaysEnv says that descriptor firstRelayFD is a file with the relays as JSON, and that their sockets follow it.
	relaysEnv    = "STELLAR_DNS_RELAYS"
	firstRelayFD = 6
)

// ErrNoServer is returned by SetRelay when no server listens, or an earlier version does.
var ErrNoServer = errors.New("the DNS server takes no sockets now")

// SetRelay describes a relay to the server. It calls open if the server lacks the socket.
func (c *Client) SetRelay(ctx context.Context, r Relay, open func() (*net.UDPConn, error)) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://dns"+pathRelay, bytes.NewReader(body))
	if err != nil {
		return err
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: c.path})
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
	socket, err := open()
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }() // the server has its own descriptor
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { _, _, err = conn.WriteMsgUnix([]byte{0}, unix.UnixRights(int(fd)), nil) })
	if err := errors.Join(controlErr, err); err != nil {
		return err
	}
	_, err = answers.ReadByte()
	return err
}

// takeRelay serves pathRelay.
func (s *Server) takeRelay(w http.ResponseWriter, r *http.Request) {
	config := new(Relay)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRelayJSON))
	if err == nil {
		err = json.Unmarshal(body, config)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if s.relays.update(config) {
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // the agent reports a missing confirmation
	if socket, err := receiveSocket(conn); err == nil {
		s.relays.add(r.Context(), s, config, socket)
		_, _ = conn.Write([]byte{0})
	}
}

func receiveSocket(conn net.Conn) (*net.UDPConn, error) {
	local, ok := conn.(interface {
		ReadMsgUnix(b, oob []byte) (n, oobn, flags int, addr *net.UnixAddr, err error)
	})
	if !ok {
		return nil, errors.New("the connection is not local")
	}
	_, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	if err := errors.Join(err, conn.SetDeadline(time.Now().Add(idleConn))); err != nil {
		return nil, err
	}
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := local.ReadMsgUnix(make([]byte, 1), control)
	messages, parseErr := unix.ParseSocketControlMessage(control[:n])
	if err := errors.Join(err, parseErr); err != nil || len(messages) != 1 {
		return nil, errors.Join(err, errors.New("no descriptor has come"))
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) == 0 {
		return nil, errors.Join(err, errors.New("no descriptor has come"))
	}
	return udpSocket(os.NewFile(uintptr(fds[0]), "relay"))
}

// udpSocket turns a descriptor into a socket, and closes it.
func udpSocket(file *os.File) (*net.UDPConn, error) {
	defer func() { _ = file.Close() }() // the socket has its own descriptor
	c, err := net.FilePacketConn(file)
	if err != nil {
		return nil, err
	}
	if socket, ok := c.(*net.UDPConn); ok {
		return socket, nil
	}
	return nil, errors.Join(errors.New("the descriptor is no UDP socket"), c.Close())
}

// export returns the files for a successor, from firstRelayFD on. The caller closes them, also after an error.
func (rs *relays) export() (files []*os.File, err error) {
	fd, err := unix.MemfdCreate("relays", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	files = []*os.File{os.NewFile(uintptr(fd), "relays")}
	var configs []*Relay
	for _, r := range rs.all() {
		if file, err := r.socket.File(); err == nil { // it may have been closed meanwhile
			files, configs = append(files, file), append(configs, r.config.Load())
		}
	}
	return files, json.NewEncoder(files[0]).Encode(configs)
}

// inheritedRelay is one that the process before has served.
type inheritedRelay struct {
	config *Relay
	socket *net.UDPConn
}

// inheritRelays is the inverse of export. The agent passes again those that are lost.
func inheritRelays() (list []inheritedRelay) {
	file := os.NewFile(firstRelayFD, "relays")
	defer func() { _ = file.Close() }() // it was only read
	var configs []*Relay
	if json.NewDecoder(io.NewSectionReader(file, 0, 1<<30)).Decode(&configs) != nil {
		return nil
	}
	for i, config := range configs {
		if socket, err := udpSocket(os.NewFile(uintptr(firstRelayFD+1+i), "relay")); err == nil {
			list = append(list, inheritedRelay{config, socket})
		}
	}
	return list
}
