package exitlock

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
)

// recheckInterval is how long Apply trusts what it has read in a container whose ports are unchanged, and how long it
// takes a namespace without a process to stay so.
const recheckInterval = 5 * time.Second

// guests tracks the containers that have a lock. It keeps no namespace open between calls, because that would keep a
// stopped container's interfaces alive.
type guests struct {
	hostNS netns.NsHandle
	tables guestTables
	all    []*guest
	// uninhabited has the time of the last vain search for a process behind a port, by the port's index.
	uninhabited map[int]time.Time
}

type guest struct {
	exitroute.Guest
	path string // leads to the namespace while one particular process lives
	id   nsx.ID
	file *os.File // open only during Apply

	name     string   // the argument of Expect, or ""
	networks []string // likewise

	ports   []exitroute.Port // the ports when Interfaces was read
	readAt  time.Time
	written *exitroute.GuestLock // nil if the container's tables must be compared again
}

func (g *guest) fd() int { return int(g.file.Fd()) }

func (g *guest) pending() bool { return slices.ContainsFunc(g.Interfaces, exitroute.Interface.Pending) }

// openGuest opens the namespace at a path. The result is nil if the path's process has ended.
func openGuest(path string) (*guest, error) {
	file, err := os.Open(path)
	if err != nil {
		// The kernel reports a process that ends during the call as EACCES.
		if _, again := os.Stat(path); errors.Is(again, os.ErrNotExist) || errors.Is(again, unix.ESRCH) {
			return nil, nil
		}
		return nil, err
	}
	id, err := nsx.IDOf(netns.NsHandle(file.Fd()))
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &guest{path: path, id: id, file: file}, nil
}

func closeAll(list []*guest) {
	for _, g := range list {
		_ = g.file.Close() // The file was only read.
		g.file = nil
	}
}

// descriptions omits the containers that have lost their exit.
func descriptions(list []*guest) (described []exitroute.Guest) {
	for _, g := range list {
		if g.Treatment != exitroute.Direct {
			described = append(described, g.Guest)
		}
	}
	return described
}

func (gs *guests) complete() bool { return !slices.ContainsFunc(gs.all, (*guest).pending) }

// observe opens and reads the containers that have a lock or need one. The caller closes them. After an error, the result
// has the other containers.
func (gs *guests) observe(s exitroute.Spec, h exitroute.Host) ([]*guest, error) {
	treatments := s.GuestNamespaces(h)
	if len(treatments)+len(gs.all) == 0 {
		return nil, nil
	}
	host, err := nlx.Dial(gs.hostNS, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer host.Close()
	portsOf := map[int][]exitroute.Port{}
	for _, p := range h.Ports {
		portsOf[p.Namespace] = append(portsOf[p.Namespace], p)
	}
	wanted := map[int]bool{}
	for id := range treatments {
		wanted[id] = true
	}
	open, reopenErr := gs.reopen(host, wanted)
	found, findErr := gs.find(host, wanted, portsOf)
	open = append(open, found...)
	gs.all = slices.Clone(open)
	errs := []error{reopenErr, findErr}
	for _, g := range open {
		g.Treatment = max(treatments[g.Namespace], s.TreatmentIn(g.networks))
		if g.Treatment != exitroute.Direct {
			errs = append(errs, g.refresh(portsOf[g.Namespace]))
		}
	}
	return open, errors.Join(errs...)
}

// reopen opens the known containers, and deletes them from wanted. If a container's process has ended, reopen adds the
// container to wanted instead, because it may have further processes.
func (gs *guests) reopen(host *nlx.Conn, wanted map[int]bool) (open []*guest, failed error) {
	for _, g := range gs.all {
		now, err := openGuest(g.path)
		if now != nil && now.id != g.id {
			closeAll([]*guest{now})
			now = nil
		}
		if now == nil {
			wanted[g.Namespace], failed = true, errors.Join(failed, err)
			continue
		}
		g.file = now.file
		g.Namespace, err = host.GetNetNsIdByFd(g.fd())
		open, failed = append(open, g), errors.Join(failed, err)
	}
	for _, g := range open {
		delete(wanted, g.Namespace)
	}
	return open, failed
}

// find searches the host's processes for the wanted namespaces, and opens them.
func (gs *guests) find(host *nlx.Conn, wanted map[int]bool, portsOf map[int][]exitroute.Port) (found []*guest, failed error) {
	searched := gs.uninhabited
	gs.uninhabited = map[int]time.Time{}
	missing := map[int]int{} // the index of the newest port, by namespace
	for id := range wanted {
		if len(portsOf[id]) == 0 {
			continue
		}
		newest := slices.MaxFunc(portsOf[id], func(a, b exitroute.Port) int { return a.Index - b.Index }).Index
		if at := searched[newest]; time.Since(at) < recheckInterval {
			gs.uninhabited[newest] = at
		} else {
			missing[id] = newest
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	var searchErr error
	for id, path := range host.InhabitedNamespaces(&searchErr) {
		if _, isMissing := missing[id]; !isMissing {
			continue
		}
		delete(missing, id)
		g, err := openGuest(path)
		failed = errors.Join(failed, err)
		if g != nil {
			g.Namespace, found = id, append(found, g)
		}
	}
	if searchErr != nil {
		return found, errors.Join(failed, searchErr)
	}
	for _, port := range missing {
		gs.uninhabited[port] = time.Now()
	}
	return found, failed
}

// refresh reads the container's interfaces, unless the last result still holds.
func (g *guest) refresh(ports []exitroute.Port) error {
	isRecent := time.Since(g.readAt) < recheckInterval
	if isRecent && slices.Equal(g.ports, ports) && !g.pending() {
		return nil
	}
	interfaces, err := readInterfaces(g.fd(), ports)
	if err != nil {
		return fmt.Errorf("read the interfaces of %s: %w", g.path, err)
	}
	if !isRecent {
		g.written = nil
	}
	g.Interfaces, g.ports, g.readAt = interfaces, ports, time.Now()
	return nil
}

func readInterfaces(namespace int, ports []exitroute.Port) (interfaces []exitroute.Interface, err error) {
	c, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	links, linksErr := c.LinkList()
	addrs, addrsErr := c.FamilyAddrs(unix.AF_UNSPEC)
	for _, link := range links {
		i := exitroute.Interface{Name: link.Name, IsVPN: link.Kind == "tuntap" || link.Kind == "tun"}
		isPeer := func(p exitroute.Port) bool { return p.Index == link.ParentIndex && p.PeerIndex == link.Index }
		if at := slices.IndexFunc(ports, isPeer); at >= 0 && link.Kind == "veth" {
			i.Port = ports[at]
		}
		for _, a := range addrs {
			if a.Index == link.Index && a.Prefix.Addr().IsGlobalUnicast() {
				i.Addrs = append(i.Addrs, a.Prefix)
			}
		}
		interfaces = append(interfaces, i)
	}
	return interfaces, errors.Join(linksErr, addrsErr)
}

// confine writes the locks of the observed containers, and unlocks the containers that have lost their exit.
func (gs *guests) confine(open []*guest, s exitroute.Spec, h exitroute.Host) error {
	var errs []error
	for _, g := range open {
		if g.Treatment != exitroute.Direct {
			errs = append(errs, gs.write(g, s.GuestLock(h, g.Guest)))
			continue
		}
		err := gs.tables.remove(g.fd())
		errs = append(errs, err)
		if err == nil {
			gs.all = slices.DeleteFunc(gs.all, func(other *guest) bool { return other == g })
		}
	}
	return errors.Join(errs...)
}

func (gs *guests) write(g *guest, lock exitroute.GuestLock) error {
	if reflect.DeepEqual(g.written, &lock) {
		return nil
	}
	g.written = nil
	if err := gs.tables.sync(g.fd(), lock); err != nil {
		return err
	}
	g.written = &lock
	return nil
}

// expect is Lock.Expect. s and h are what the host has applied.
func (gs *guests) expect(name, path string, networks []string, s exitroute.Spec, h exitroute.Host) (changed bool, err error) {
	opened, err := openGuest(path)
	if opened == nil {
		return false, err
	}
	defer closeAll([]*guest{opened})
	// The kernel reuses the ID of a dead namespace, so a known container counts only while its process lives.
	i := slices.IndexFunc(gs.all, func(g *guest) bool { return g.id == opened.id && (g.path == path || g.lives()) })
	if i < 0 {
		opened.Namespace = nlx.NoNSID
		i, gs.all = len(gs.all), append(gs.all, opened)
	}
	g := gs.all[i]
	changed = g.name != name || !slices.Equal(g.networks, networks)
	g.name, g.path, g.networks = name, path, networks
	if g.written != nil {
		return changed, nil
	}
	lock := s.GuestLock(h, g.Guest)
	if err := gs.tables.sync(opened.fd(), lock); err != nil {
		return changed, err
	}
	g.written = &lock
	return true, nil
}

// lives reports whether g.path still leads to the container's namespace.
func (g *guest) lives() bool {
	now, _ := openGuest(g.path) // A namespace that cannot be opened is locked anew.
	if now == nil {
		return false
	}
	defer closeAll([]*guest{now})
	return now.id == g.id
}

func (gs *guests) forget(name string) (changed bool) {
	for _, g := range gs.all {
		if g.name == name {
			g.name, g.networks, changed = "", nil, true
		}
	}
	return changed
}

// removeStrays is Lock.RemoveStrays.
func (gs *guests) removeStrays() error {
	host, err := nlx.Dial(gs.hostNS, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer host.Close()
	var errs []error
	for id, path := range host.InhabitedNamespaces(&err) {
		if id == nlx.NoNSID {
			continue // No interface of the host leads there.
		}
		g, openErr := openGuest(path)
		errs = append(errs, openErr)
		if g == nil {
			continue
		}
		if !slices.ContainsFunc(gs.all, func(known *guest) bool { return known.id == g.id }) {
			errs = append(errs, gs.tables.remove(g.fd()))
		}
		closeAll([]*guest{g})
	}
	return errors.Join(append(errs, err)...)
}
