package natns

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Place says where the host's routes lead for an address.
type Place uint8

// The places of an address.
const (
	Outside      Place = iota // a LAN, a router, or no route at all
	Host                      // one of the host's own addresses
	Broadcast                 // the broadcast address of an interface
	DockerBridge              // the subnet of a Docker bridge network
)

var (
	dockerBridgeName = regexp.MustCompile(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)
	dockerPortName   = regexp.MustCompile(`^veth[0-9a-f]{7}$`)
)

// Locate returns the place of an address in the calling thread's network namespace, and for DockerBridge the bridge's
// name. It asks the kernel and not Docker, which need not run, and whose macvlan networks have the subnet of the LAN.
func Locate(addr netip.Addr) (place Place, bridge string, err error) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return Outside, "", err
	}
	defer handle.Close()
	routes, err := handle.RouteGet(addr.AsSlice())
	// The kernel reports the routes "unreachable", "prohibit" and "blackhole" as errors.
	for _, noRoute := range []error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL} {
		if errors.Is(err, noRoute) {
			return Outside, "", nil
		}
	}
	switch {
	case err != nil:
		return Outside, "", fmt.Errorf("look up the route to %s: %w", addr, err)
	case len(routes) == 0:
		return Outside, "", nil
	case routes[0].Type == unix.RTN_LOCAL:
		return Host, "", nil
	case routes[0].Type == unix.RTN_BROADCAST:
		return Broadcast, "", nil
	case routes[0].Gw != nil:
		return Outside, "", nil
	}
	bridge, err = dockerBridgeAt(routes[0].LinkIndex)
	if bridge == "" {
		return Outside, "", err
	}
	return DockerBridge, bridge, nil
}

// dockerBridgeAt returns the name of a link if it is a bridge of Docker, and "" otherwise. A bridge with a name that the
// user chose is recognised by its ports: it has some, and Docker has created all of them.
func dockerBridgeAt(index int) (string, error) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return "", err
	}
	defer c.Close()
	bridge, err := c.LinkByIndex(index)
	if err != nil || bridge.Kind != "bridge" {
		return "", err
	}
	if dockerBridgeName.MatchString(bridge.Name) {
		return bridge.Name, nil
	}
	links, err := c.LinkList()
	name := ""
	for _, l := range links {
		if l.MasterIndex != index {
			continue
		}
		if !dockerPortName.MatchString(l.Name) {
			return "", nil
		}
		name = bridge.Name
	}
	return name, err
}
