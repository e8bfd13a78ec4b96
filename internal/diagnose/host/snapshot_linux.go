package host

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Open reads the links, addresses, routes, policy rules, neighbours and FDB of the namespace ns. -1 is the calling
// thread's namespace. The caller must call Close, and keep ns open until then.
func Open(ns, family int) (*Snapshot, error) {
	socket, err := nlx.Dial(netns.NsHandle(ns), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{Family: family, Router: socket, ns: ns, socket: socket}
	if err := s.Refresh(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close ends the route lookups. The fields stay valid. Close does nothing for a nil snapshot.
func (s *Snapshot) Close() {
	if s != nil && s.socket != nil {
		s.socket.Close()
		s.socket = nil
	}
}

// Refresh reads again what Open has read, and forgets the route lookups.
func (s *Snapshot) Refresh() error {
	var errs [6]error
	s.Links, errs[0] = s.socket.LinkList()
	s.Addrs, errs[1] = s.socket.FamilyAddrs(s.Family)
	s.Tables, errs[2] = s.socket.FamilyAllRoutes(s.Family)
	s.Rules, errs[3] = s.socket.FamilyPolicyRules(s.Family)
	s.Neighbours, errs[4] = s.socket.Neighbours(s.Family)
	s.FDB, errs[5] = s.socket.Neighbours(unix.AF_BRIDGE)
	if errors.Is(errs[3], unix.EOPNOTSUPP) { // The kernel has no policy routing.
		errs[3] = nil
	}
	s.index = nil
	s.index = s.indexed()
	return errors.Join(append(errs[:], inside(s.ns, s.readSysctls))...)
}

func (s *Snapshot) readSysctls() error {
	number := func(path string) int {
		text, _ := Sysctl(path)
		n, _ := strconv.Atoi(text) // A missing setting counts as 0.
		return n
	}
	s.Sysctls = Sysctls{
		RPFilter:        number("ipv4/conf/all/rp_filter"),
		ForwardsIPv6:    number("ipv6/conf/all/forwarding") != 0,
		BridgeNetfilter: number("bridge/bridge-nf-call-iptables") == 1,
		IgnoresRA:       map[string]bool{},
	}
	for _, a := range s.Addrs {
		if addr, dev := a.Prefix.Addr(), s.LinkName(a.Index); addr.Is6() && addr.IsGlobalUnicast() {
			conf := "ipv6/conf/" + dev
			s.Sysctls.IgnoresRA[dev] = number(conf+"/accept_ra") == 1 && number(conf+"/forwarding") != 0
		}
	}
	return nil
}

// ReadFilters reads everything that can drop packets: the firewall's rules, tc filters and IPsec policies. It runs
// nft and iptables. It goes on past what it cannot read, and returns all errors.
func (s *Snapshot) ReadFilters(ctx context.Context) error {
	family := "ip"
	if s.Family == unix.AF_INET6 {
		family = "ip6"
	}
	var err error
	s.Filters, err = filters(ctx, s.ns, family)
	s.FiltersRead = err == nil
	if err != nil {
		s.Filters.Doubts = []string{describeUnread(err)}
	}
	return errors.Join(err, s.readTC(), s.readXfrm())
}

// describeUnread says why a part of the firewall's rules is unknown.
func describeUnread(err error) string {
	absent, ok := errors.AsType[Missing](err)
	switch {
	case !ok:
		return err.Error()
	case absent.Program == "nft":
		return "nft is not installed: nftables rules cannot be read (apt install nftables)"
	}
	return fmt.Sprintf("legacy iptables has tables, and %s is not installed", absent.Program)
}
