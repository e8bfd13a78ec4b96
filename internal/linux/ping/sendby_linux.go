package ping

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"
)

// SendBy forces the probes out through the given interface, regardless of the routes. Replies may arrive on any
// interface.
func (z *Sizer) SendBy(index int) error {
	err := z.socket.control(func(fd int) error {
		value := binary.BigEndian.AppendUint32(nil, uint32(index)) // the option takes network byte order
		return unix.SetsockoptString(fd, unix.IPPROTO_IP, unix.IP_UNICAST_IF, string(value))
	})
	if err != nil {
		return fmt.Errorf("send probes by interface %d: %w", index, err)
	}
	return nil
}
