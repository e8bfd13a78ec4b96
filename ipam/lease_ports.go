package ipam

import "fmt"

// NamedPortsLevel is the Level that introduced LeaseNames.Ports and LeaseNames.HTTPProbe.
const NamedPortsLevel = 9

// hasPorts reports whether the names need a tagLeasePorts record.
func (n LeaseNames) hasPorts() bool { return n.Ports != "" || n.HTTPProbe }

// encodeLeasePorts writes the tagLeasePorts records.
func (t *tables) encodeLeasePorts(w *recordWriter) {
	for k, n := range t.leaseNames.all() {
		if !n.hasPorts() {
			continue
		}
		w.byte(tagLeasePorts)
		w.uint(uint64(k.Net))
		w.uint(uint64(k.Addr))
		w.text(n.Ports)
		w.bool(n.HTTPProbe)
		w.flush(frameSize)
	}
}

// addLeasePorts reads a tagLeasePorts record into the names of its lease.
func (l *loader) addLeasePorts(d *decoder) error {
	k := leaseKey{Net: d.uint32(), Addr: d.uint32()}
	n, hasNames := l.s.leaseNames.get(k)
	n.Ports, n.HTTPProbe = d.text(), d.bool()
	isInOrder := l.s.leaseNames.cmp(k, l.lastPorts) > 0
	if !hasNames || !isInOrder || !n.hasPorts() {
		return fmt.Errorf("stray record of the named ports of %s", uintToAddr(k.Addr))
	}
	l.lastPorts = k
	l.s.leaseNames.set(k, n)
	return nil
}
