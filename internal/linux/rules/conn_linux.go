package rules

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/feature"
)

const (
	// nftTimeout limits one exchange with the kernel. It is long because the kernel may load several modules before it
	// replies, and each can take seconds on a slow machine. Only a lost reply takes the whole timeout.
	nftTimeout = time.Minute
	// nftBuffer is the size of the socket's buffers, which must hold a whole transaction and all its replies. The kernel
	// treats the size as a limit and does not allocate it in advance.
	nftBuffer = 32 << 20
	// elementsPerMessage keeps a message's element list below 64 KiB, the maximum size of a netlink attribute.
	elementsPerMessage = 500
	// nfgenmsgSize is the size of the header that precedes a message's attributes.
	nfgenmsgSize = 4
)

// lastingConn is an nftables connection that reuses one socket for many transactions. Opening a socket costs more than
// a transaction. Closing a socket after a transaction is slow too: the kernel waits for an RCU grace period, and blocks
// other writers in the namespace meanwhile.
type lastingConn struct {
	*nftables.Conn
	socket *netlink.Conn
}

func (k *Keeper) connect() (c *lastingConn, err error) {
	c = &lastingConn{}
	c.Conn, err = nftables.New(nftables.AsLasting(), nftables.WithNetNSFd(max(k.nsfd, 0)), nftables.WithSockOptions(func(socket *netlink.Conn) error {
		// An unprivileged process cannot exceed the system's maximum. Ignore that error, because small transactions still fit.
		_, _ = socket.SetWriteBuffer(nftBuffer), socket.SetReadBuffer(nftBuffer)
		c.socket = socket
		return nil
	}))
	if err != nil {
		return nil, err
	}
	return c, nil
}

// exchange runs fn with the keeper's connection. After an error the connection is closed,
// since unsent requests or unread replies may be left in it. k.mu is held.
func (k *Keeper) exchange(fn func(*lastingConn) error) (err error) {
	if k.conn == nil {
		if k.conn, err = k.connect(); err != nil {
			return err
		}
	}
	if err = k.conn.socket.SetDeadline(time.Now().Add(nftTimeout)); err == nil {
		err = fn(k.conn)
	}
	if err != nil {
		k.disconnect()
	}
	return err
}

// disconnect closes the keeper's connection, if it has one. k.mu is held.
func (k *Keeper) disconnect() {
	if k.conn != nil {
		_ = k.conn.CloseLasting()
		k.conn = nil
	}
}

// generation returns the ruleset's generation number, which the kernel increments on every nftables transaction in the
// namespace.
//
// Stellar polls this number instead of subscribing to notifications. If any namespace has a subscriber, the kernel
// buffers a notification for each changed element until the transaction ends. That takes 700 MB for a blocklist of
// 100,000 addresses.
func (k *Keeper) generation() (generation uint32, err error) {
	err = k.exchange(func(c *lastingConn) error {
		replies, err := c.socket.Execute(netlink.Message{
			Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
			Data:   make([]byte, nfgenmsgSize),
		})
		if err != nil {
			return err
		}
		for _, m := range replies {
			attrs, _ := netlink.UnmarshalAttributes(m.Data[min(nfgenmsgSize, len(m.Data)):])
			for _, a := range attrs {
				if a.Type == unix.NFTA_GEN_ID && len(a.Data) == 4 {
					generation = binary.BigEndian.Uint32(a.Data)
					return nil
				}
			}
		}
		return errors.New("no generation in the reply")
	})
	if lacksNFTables(err) {
		return 0, feature.Missing{Feature: feature.NFTables, Err: err}
	}
	if err != nil {
		return 0, fmt.Errorf("read nftables generation: %w", err)
	}
	return generation, nil
}

// setChange removes keys from a set or map and then adds elements. Removing an absent key is
// unix.ENOENT; adding an existing element is no error.
type setChange struct {
	family Family
	set    Set
	remove []string
	add    map[string]string
}

// changeBetween returns the change that turns the elements of a set from have into want.
func changeBetween(family Family, set Set, have, want map[string]string) setChange {
	return setChange{family, set, slices.Collect(maps.Keys(lacking(want, have))), lacking(have, want)}
}

func (change setChange) queue(c *nftables.Conn, table string) error {
	set := &nftables.Set{Table: &nftables.Table{Name: table, Family: change.family}, Name: change.set.Name}
	var keys []nftables.SetElement
	for _, key := range change.remove {
		keys = append(keys, nftables.SetElement{Key: []byte(key)})
	}
	for part := range slices.Chunk(keys, elementsPerMessage) {
		if err := c.SetDeleteElements(set, part); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(change.set.kernelElements(change.add), elementsPerMessage) {
		if err := c.SetAddElements(set, part); err != nil {
			return err
		}
	}
	return nil
}

func queueChanges(c *nftables.Conn, table string, changes []setChange) error {
	for _, change := range changes {
		if err := change.queue(c, table); err != nil {
			return err
		}
	}
	return nil
}

// commit applies changes in one transaction.
func (s *Section) commit(changes []setChange) error {
	if !slices.ContainsFunc(changes, func(c setChange) bool { return len(c.remove)+len(c.add) > 0 }) {
		return nil
	}
	err := s.keeper.exchange(func(c *lastingConn) error {
		if err := queueChanges(c.Conn, s.name, changes); err != nil {
			return err
		}
		return distinct(c.Flush())
	})
	if err != nil {
		return fmt.Errorf("change elements of table %s: %w", s.name, err)
	}
	s.keeper.own++
	return nil
}

// kernelElements encodes elements of a set without Ranges.
func (s Set) kernelElements(elements map[string]string) (list []nftables.SetElement) {
	for key, value := range elements {
		e := nftables.SetElement{Key: []byte(key), Val: []byte(value)}
		if s.holdsChains() {
			e.Val, e.VerdictData = nil, &expr.Verdict{Kind: expr.VerdictJump, Chain: value}
		}
		list = append(list, e)
	}
	return list
}
