package resolved

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"
)

// See org.freedesktop.resolve1(5).
const (
	busName          = "org.freedesktop.resolve1"
	managerPath      = "/org/freedesktop/resolve1"
	managerInterface = busName + ".Manager"
	linkInterface    = busName + ".Link"

	scopeUnicastDNS = 1 // a bit of ScopesMask
	processName     = "systemd-resolve"
)

// bus is a connection to the D-Bus system bus. Its calls never auto-start systemd-resolved.
type bus struct{ conn *dbus.Conn }

type linkServer struct {
	Family  int32
	Address []byte
}

type managerServer struct {
	Index   int32 // the link's index, or 0 for a global server
	Family  int32
	Address []byte
}

type linkDomain struct {
	Name      string
	RouteOnly bool // used only to route queries, not as a search domain
}

// dialBus connects to the system bus. The connection outlives ctx.
func dialBus(ctx context.Context) (*bus, error) {
	conn, err := dbus.SystemBusPrivate()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) {
		return nil, errNotRunning
	}
	if err != nil {
		return nil, fmt.Errorf("dial the system bus: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // Auth and Hello take no context
	defer stop()
	if err = conn.Auth(nil); err == nil {
		err = conn.Hello()
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("log in to the system bus: %w", err)
	}
	return &bus{conn}, nil
}

// resolvedPID returns the process ID of systemd-resolved. An instance in another network namespace counts as not
// running, because interface indexes would refer to different links there.
func (b *bus) resolvedPID(ctx context.Context) (pid uint32, err error) {
	err = b.conn.BusObject().CallWithContext(ctx, "org.freedesktop.DBus.GetConnectionUnixProcessID", 0, busName).Store(&pid)
	if isBusError(err, "org.freedesktop.DBus.Error.NameHasNoOwner") {
		return 0, errNotRunning
	}
	if err != nil {
		return 0, fmt.Errorf("find systemd-resolved on the system bus: %w", err)
	}
	// Check the process name too, because the bus may report an ID from another PID namespace.
	name, nameErr := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	theirs, theirsErr := os.Stat(fmt.Sprintf("/proc/%d/ns/net", pid))
	ours, oursErr := os.Stat("/proc/thread-self/ns/net")
	switch err := errors.Join(nameErr, theirsErr, oursErr); {
	case errors.Is(err, fs.ErrNotExist):
		return 0, errNotRunning
	case err != nil:
		return 0, fmt.Errorf("find the network namespace of systemd-resolved: %w", err)
	case strings.TrimSpace(string(name)) != processName || !os.SameFile(theirs, ours):
		return 0, errNotRunning
	}
	return pid, nil
}

func isBusError(err error, name string) bool {
	var e dbus.Error
	return errors.As(err, &e) && e.Name == name
}

func (b *bus) call(ctx context.Context, path dbus.ObjectPath, method string, args ...any) *dbus.Call {
	return b.conn.Object(busName, path).CallWithContext(ctx, method, dbus.FlagNoAutoStart, args...)
}

// property reads a D-Bus property and stores its value in the last argument.
func (b *bus) property(ctx context.Context, path dbus.ObjectPath, iface, name string, to any) error {
	if err := b.call(ctx, path, "org.freedesktop.DBus.Properties.Get", iface, name).Store(to); err != nil {
		return fmt.Errorf("read %s of systemd-resolved: %w", name, err)
	}
	return nil
}

// checkFallback returns ErrFallbackOnly if systemd-resolved relies on its fallback servers. Servers on Stellar's own
// link are not counted.
func (b *bus) checkFallback(ctx context.Context, ownIndex int) error {
	var servers, fallback []managerServer
	if err := b.property(ctx, managerPath, managerInterface, "FallbackDNS", &fallback); err != nil || len(fallback) == 0 {
		return err
	}
	if err := b.property(ctx, managerPath, managerInterface, "DNS", &servers); err != nil {
		return err
	}
	if !slices.ContainsFunc(servers, func(s managerServer) bool { return s.Index == 0 || int(s.Index) != ownIndex }) {
		return ErrFallbackOnly
	}
	return nil
}

// linkState holds systemd-resolved's settings for a link.
type linkState struct {
	servers      []linkServer
	domains      []linkDomain
	defaultRoute bool
	scopes       uint64
}

func (b *bus) linkState(ctx context.Context, index int) (s linkState, err error) {
	var path dbus.ObjectPath
	if err := b.call(ctx, managerPath, managerInterface+".GetLink", int32(index)).Store(&path); err != nil {
		return s, fmt.Errorf("find %s in systemd-resolved: %w", LinkName, err)
	}
	for name, to := range map[string]any{"DNS": &s.servers, "Domains": &s.domains, "DefaultRoute": &s.defaultRoute, "ScopesMask": &s.scopes} {
		if err := b.property(ctx, path, linkInterface, name, to); err != nil {
			return s, err
		}
	}
	return s, nil
}

// routesOnly reports whether the link is already configured to send domain's queries to server. It returns false if the
// link has any other domain or server, or is a default route for DNS.
func (s linkState) routesOnly(domain string, server netip.Addr) bool {
	return !s.defaultRoute && slices.Equal(s.domains, []linkDomain{{domain, true}}) &&
		len(s.servers) == 1 && slices.Equal(s.servers[0].Address, server.AsSlice())
}

func (s linkState) checkActive() error {
	if s.scopes&scopeUnicastDNS == 0 {
		return fmt.Errorf("systemd-resolved does not use the link %s: see `resolvectl status %[1]s`", LinkName)
	}
	return nil
}

// register configures the link to send queries for domain to server. It sets the server last, because a link with a
// server but no domain would receive all queries.
func (b *bus) register(ctx context.Context, index int, domain string, server netip.Addr) error {
	for _, c := range []struct {
		method string
		value  any
	}{
		{"SetLinkDefaultRoute", false},
		{"SetLinkDomains", []linkDomain{{domain, true}}},
		{"SetLinkDNSSEC", "no"},
		{"SetLinkDNSOverTLS", "no"},
		{"SetLinkLLMNR", "no"},
		{"SetLinkMulticastDNS", "no"},
		{"SetLinkDNS", []linkServer{{unix.AF_INET, server.AsSlice()}}},
	} {
		err := b.call(ctx, managerPath, managerInterface+"."+c.method, int32(index), c.value).Err
		if isBusError(err, busName+".LinkBusy") {
			return fmt.Errorf("systemd-networkd manages the link %s: give it a .network file with Unmanaged=yes", LinkName)
		}
		if err != nil {
			return fmt.Errorf("%s of systemd-resolved: %w", c.method, err)
		}
	}
	return nil
}
