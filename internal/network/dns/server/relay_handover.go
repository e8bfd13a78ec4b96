package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
)

// This file receives the sockets on which the server answers Docker containers. The server lacks the privileges to open
// sockets inside a container, so the agent opens them and sends them to the server.

const maxRelayJSON = 1 << 20

// takeRelay serves control.PathRelay.
func (s *Server) takeRelay(w http.ResponseWriter, r *http.Request) {
	config, ok := readRelay(w, r)
	if !ok || s.relays.update(config) {
		return
	}
	takeSockets(w, 1, func(files []*os.File) error {
		socket, err := udpSocket(files[0])
		if err == nil {
			s.relays.add(r.Context(), s, config, socket)
		}
		return err
	})
}

// takeRelayTCP serves control.PathRelayTCP.
func (s *Server) takeRelayTCP(w http.ResponseWriter, r *http.Request) {
	config, ok := readRelay(w, r)
	if !ok || s.relays.hasTCP(config.Owner) {
		return
	}
	takeSockets(w, 1+dnsrelay.Dialers, func(files []*os.File) error {
		sockets, err := newRelayTCP(files)
		if err != nil {
			return err
		}
		return s.relays.addTCP(r.Context(), config, sockets)
	})
}

// readRelay decodes a relay's configuration from the JSON request body. On failure, it responds with status 400 and
// returns false.
func readRelay(w http.ResponseWriter, r *http.Request) (config *control.Relay, ok bool) {
	config = new(control.Relay)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRelayJSON))
	if err == nil {
		err = json.Unmarshal(body, config)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return config, err == nil
}

// takeSockets receives count file descriptors from the agent and passes them to the callback, which takes ownership. If the
// callback succeeds, takeSockets sends an acknowledgement.
func takeSockets(w http.ResponseWriter, count int, use func([]*os.File) error) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // the agent reports a missing confirmation
	if files, err := receiveFiles(conn, count); err == nil && use(files) == nil {
		_, _ = conn.Write([]byte{0})
	}
}

func closeFiles(files []*os.File) {
	for _, file := range files {
		_ = file.Close() // a socket has no data to flush
	}
}

func receiveFiles(conn net.Conn, count int) (files []*os.File, _ error) {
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
	rights := make([]byte, unix.CmsgSpace(4*count))
	_, n, _, _, err := local.ReadMsgUnix(make([]byte, 1), rights)
	messages, parseErr := unix.ParseSocketControlMessage(rights[:n])
	if err := errors.Join(err, parseErr); err != nil || len(messages) != 1 {
		return nil, errors.Join(err, errors.New("no descriptor has come"))
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	for _, fd := range fds {
		files = append(files, os.NewFile(uintptr(fd), "relay"))
	}
	if len(files) != count {
		closeFiles(files)
		return nil, errors.Join(err, fmt.Errorf("received %d descriptors instead of %d", len(files), count))
	}
	return files, nil
}

// udpSocket converts file to a UDP connection. It always closes file.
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
