package ipam

import "fmt"

// LeaseHostnameLevel is the Level that introduced LeaseNames.Hostname.
const LeaseHostnameLevel = 9

// encodeLeaseHostnames writes the tagLeaseHostname records.
func (t *tables) encodeLeaseHostnames(w *recordWriter) {
	for k, n := range t.leaseNames.all() {
		if n.Hostname == "" {
			continue
		}
		w.byte(tagLeaseHostname)
		w.uint(uint64(k.Net))
		w.uint(uint64(k.Addr))
		w.text(n.Hostname)
		w.flush(frameSize)
	}
}

// addLeaseHostname reads a tagLeaseHostname record into the names of its lease.
func (l *loader) addLeaseHostname(d *decoder) error {
	k := leaseKey{Net: d.uint32(), Addr: d.uint32()}
	n, hasNames := l.s.leaseNames.get(k)
	n.Hostname = d.text()
	isInOrder := l.s.leaseNames.cmp(k, l.lastHostname) > 0
	if !hasNames || !isInOrder || n.Hostname == "" {
		return fmt.Errorf("stray record of the host name of %s", uintToAddr(k.Addr))
	}
	l.lastHostname = k
	l.s.leaseNames.set(k, n)
	return nil
}
